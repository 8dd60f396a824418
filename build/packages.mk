# Targets for those who package pgraft; the Makefile includes this file.

.PHONY: deb image rpm dist release test-downloads installcheck test-hosts test-containers

deb: core program ## Debian packages below artifacts/deb, one for each installed PostgreSQL
	@$(TOP)/build/package-deb.sh$(GIVE_BACK)

.PHONY: deb-arm64 test-arm64
deb-arm64: check-dotnet ## cross-build the Debian package for arm64 below artifacts/arm64/deb, as root (CODENAME=trixie)
	@$(TOP)/build/arm64/package.sh $(CODENAME)$(GIVE_BACK)

test-arm64: check-dotnet ## that package through a failover under qemu, as root (CODENAME=trixie)
	@$(TOP)/tests/arm64/run.sh $(CODENAME)$(GIVE_BACK)

image: $(if $(PACKAGE),,core program) ## the container image, with podman or Docker (MAJOR=17; BASE=, PACKAGE=, IMAGE=)
	@$(TOP)/build/image.sh$(GIVE_BACK)

rpm: all ## an RPM below artifacts/rpm, for the major version of PG_CONFIG
	@$(TOP)/build/package-rpm.sh$(GIVE_BACK)

dist: ## source archive below artifacts/, as PGXN takes it
	@$(TOP)/build/package-dist.sh$(GIVE_BACK)

release: ## all that users install, signed, in artifacts/release for a static web server, as root (KEY=, URL=)
	@$(TOP)/build/release/run.sh$(GIVE_BACK)

test-downloads: ## make a release with a throw-away key, and install from it over loopback, as root
	@$(TOP)/tests/downloads/run.sh$(GIVE_BACK)

installcheck: check-headers ## test the SQL of the installed pgraft, on a server of its own
	@$(TOP)/build/package-installcheck.sh$(GIVE_BACK)

test-hosts: core program ## the package on Debian 12 and 13 hosts with systemd, as root (RELEASES=trixie; UPTIME=600)
	@$(TOP)/tests/hosts/run.sh $(RELEASES)$(GIVE_BACK)

test-containers: core program ## the compose file on podman, and the chart on Kubernetes, as root (LISTS=compose)
	@$(TOP)/tests/containers/run.sh $(LISTS)$(GIVE_BACK)
