# Targets that try pgraft with other people's tests and programs; the Makefile includes this file.

.PHONY: test-suites
test-suites: all ## PostgreSQL's regression and isolation suites against a cluster, beside a plain server
	@$(TOP)/tests/outside/suites.sh$(GIVE_BACK)
