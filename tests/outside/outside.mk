# Targets that try pgraft with other people's tests and programs; the Makefile includes this file.

.PHONY: test-suites
test-suites: all ## PostgreSQL's regression and isolation suites against a cluster, beside a plain server
	@$(TOP)/tests/outside/suites.sh$(GIVE_BACK)

.PHONY: test-extensions
test-extensions: core program ## fourteen preloaded libraries through a failover, a restore and a major upgrade, as root
	@$(TOP)/tests/outside/extensions.sh$(GIVE_BACK)

.PHONY: bench-patroni
bench-patroni: core program ## the same faults put to pgraft and to Patroni, as root (TIMES=5; FAULTS=, SYSTEMS=)
	@$(TOP)/tests/bench/patroni.sh $(TIMES)$(GIVE_BACK)

.PHONY: test-sanitizers
test-sanitizers: core program ## tests on real servers with assertions, and the shim with sanitizers (TESTS=all, or names)
	@TIER=cluster $(TOP)/build/test-tools.sh $(if $(TESTS),slow,everyday)
	RunAnalyzers=false dotnet build $(TOP)/tests/PgRaft.Cluster.Tests -c Release --nologo -v q
	@$(TOP)/tests/outside/sanitizers.sh $(TESTS)$(GIVE_BACK)
