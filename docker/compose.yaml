# A primary, two standbys and a pooler (docs/operate/containers.md):
#
#     make image
#     docker compose -f docker/compose.yaml up -d --wait
#     psql 'host=127.0.0.1 port=6432 user=app password=app'
#
# PostgreSQL of member N is published on port 5430+N of the loopback interface; the Raft ports stay
# inside the network. The passwords and the secret are for a demonstration.
name: pgraft

x-shared: &shared
  PGRAFT_CLUSTER_FILE: /etc/pgraft/cluster.json
  PGRAFT_SECRET: ${PGRAFT_SECRET:-only for a demonstration, because everybody knows it}

x-container: &container
  image: ${PGRAFT_IMAGE:-pgraft:1.4-pg15}
  restart: unless-stopped
  stop_grace_period: 2m
  healthcheck:
    test: >-
      bash -c 'exec 3<>/dev/tcp/127.0.0.1/7080 && printf "GET /readiness HTTP/1.0\r\n\r\n" >&3 && grep -q "200 OK" <&3'
    interval: 5s
    timeout: 3s
    retries: 12
    start_period: 5m
  environment:
    <<: *shared
    POSTGRES_PASSWORD: pgraft
    PGDATA: /var/lib/postgresql/data/pgdata

services:
  pgraft1:
    <<: *container
    hostname: pgraft1
    ports: ["127.0.0.1:5431:5432"]
    volumes: ["server1:/var/lib/postgresql/data", "./demo:/etc/pgraft:ro,z"]

  pgraft2:
    <<: *container
    hostname: pgraft2
    ports: ["127.0.0.1:5432:5432"]
    volumes: ["server2:/var/lib/postgresql/data", "./demo:/etc/pgraft:ro,z"]

  pgraft3:
    <<: *container
    hostname: pgraft3
    ports: ["127.0.0.1:5433:5432"]
    volumes: ["server3:/var/lib/postgresql/data", "./demo:/etc/pgraft:ro,z"]

  pooler:
    <<: *container
    hostname: pooler
    ports: ["127.0.0.1:6432:6432"]
    volumes: ["./demo:/etc/pgraft:ro,z"]
    environment:
      <<: *shared
      PGRAFT_RUN_AS: pooler
      PGRAFT_POOL_MODE: transaction
      PGDATA: /tmp/pooler

volumes:
  server1:
  server2:
  server3:
