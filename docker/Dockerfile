# PostgreSQL's official image with pgraft's Debian package, PgBouncer and pgBackRest. "make image" builds
# it, in a directory that has only the package (docs/operate/containers.md). A second package, for a major
# upgrade, brings its PostgreSQL along.
ARG BASE=docker.io/library/postgres:15-bookworm
FROM ${BASE}
COPY pgraft*.deb /tmp/
RUN test "$(dpkg-deb --field /tmp/pgraft.deb Package)" = "postgresql-$PG_MAJOR-pgraft" \
    && apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
        /tmp/pgraft*.deb ca-certificates libnss-wrapper pgbackrest pgbouncer \
    && rm -rf /tmp/pgraft*.deb /var/lib/apt/lists/*
EXPOSE 5432 6432 7001 7080
ENTRYPOINT ["pgraft", "run", "--"]
CMD ["postgres"]
