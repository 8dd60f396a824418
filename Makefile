# Builds, installs and tests pgraft.  "make help" lists the targets.
#
# PGXS builds the shim in a directory of its own under artifacts/, one for each
# PostgreSQL it is built for; this file then runs a second time there, with
# PGRAFT_SHIM_BUILD set.  So only the shim needs PostgreSQL's headers, and
# setup, demo and test work before they are installed.

PG_CONFIG ?= pg_config

ifdef PGRAFT_SHIM_BUILD

MODULE_big = pgraft
SOURCE_TREE := $(patsubst %/,%,$(dir $(firstword $(MAKEFILE_LIST))))
OBJS := $(patsubst $(SOURCE_TREE)/%.c,%.o,$(sort $(wildcard $(SOURCE_TREE)/shim/*.c $(SOURCE_TREE)/shim/*/*.c)))
OBJS += scripts.o
EXTENSION = pgraft
DATA = $(notdir $(wildcard $(VPATH)/pgraft--*.sql))
PGFILEDESC = "pgraft - automatic failover inside PostgreSQL"
# -isystem keeps the strict warnings to our own code.  PG_FUNCTION_ARGS and
# PostgreSQL's hooks have arguments that not every function uses.
PG_CPPFLAGS = -isystem $(shell $(PG_CONFIG) --includedir-server) $(PGRAFT_CPPFLAGS)
PG_CPPFLAGS += -iquote $(VPATH)/shim -idirafter $(VPATH)/shim/stand-ins
PG_CFLAGS = -std=gnu11 -Wall -Wextra -Werror -Wno-unused-parameter
# The same library wherever the tree lies, as src/Directory.Build.props has it for the core.
PG_CFLAGS += -ffile-prefix-map=$(VPATH)=/pgraft
SHLIB_LINK = -ldl -lpthread
# A PostgreSQL that was configured in its source tree does not say it.
VPATH := $(SOURCE_TREE)
PGXS := $(shell $(PG_CONFIG) --pgxs)
include $(PGXS)
# PostgreSQL names the compiler it was built with.  Where that is not here, as with conda-forge's,
# the one that is may not know all its warnings, and a newer C library has no <xlocale.h>.
ifeq ($(shell command -v $(firstword $(CC))),)
CC = gcc
override CFLAGS := $(filter-out -W%,$(CFLAGS)) $(filter -W%,$(PG_CFLAGS))
$(shell touch xlocale.h)
endif

$(OBJS): $(wildcard $(srcdir)/shim/*.h $(srcdir)/shim/*/*.h) $(srcdir)/Makefile

# The library carries its shell scripts, without their comment lines, as pgraft_NAME_script.
scripts.c: $(sort $(wildcard $(srcdir)/shim/*/*.sh)) $(srcdir)/Makefile
	@for script in $(filter %.sh,$^); do \
	  echo "extern const char pgraft_$$(basename $$script .sh)_script[];"; \
	  echo "const char pgraft_$$(basename $$script .sh)_script[] = {"; \
	  grep -v '^ *#' $$script | od -An -v -tu1 | sed 's/[0-9][0-9]*/&,/g'; \
	  echo '0};'; \
	done >$@.new && mv $@.new $@

ifneq ($(filter install uninstall,$(MAKECMDGOALS)),)
ifeq ($(origin prefix),command line)
ifeq ($(filter $(prefix)/%,$(pkglibdir)),)
$(error pgraft: prefix= needs PostgreSQL 18 or later, whose servers find extensions elsewhere; \
  use DESTDIR for a packaging root)
endif
endif
endif

# The core lies beside the shim, which looks for it there.
LICENCES = '$(DESTDIR)$(docdir)/extension/pgraft'
installdirs installdirs-lib install-lib uninstall uninstall-lib: | check-rights
.PHONY: check-rights install-core uninstall-core

check-rights:
	@for place in '$(DESTDIR)$(pkglibdir)' '$(DESTDIR)$(datadir)/extension' \
	  $(if $(PGRAFT_PROGRAM_DIR),'$(DESTDIR)$(bindir)' '$(DESTDIR)$(mandir)/man1'); do \
	  while [ ! -e "$$place" ]; do place=$$(dirname "$$place"); done; \
	  [ -w "$$place" ] || { \
	    echo "pgraft: $$(id -un) may not write to $$place; run it as a user who may (sudo make $(MAKECMDGOALS))" >&2; \
	    exit 1; }; done

install: install-core
install-core: installdirs
	$(INSTALL_SHLIB) $(PGRAFT_CORE)/pgraft_core.so '$(DESTDIR)$(pkglibdir)/'
	$(MKDIR_P) $(LICENCES)
	$(INSTALL_DATA) $(srcdir)/LICENSE $(PGRAFT_CORE)/THIRD-PARTY-NOTICES $(LICENCES)/
ifdef PGRAFT_PROGRAM_DIR
	$(MKDIR_P) '$(DESTDIR)$(bindir)' '$(DESTDIR)$(mandir)/man1'
	$(INSTALL_SCRIPT) $(PGRAFT_PROGRAM_DIR)/pgraft '$(DESTDIR)$(bindir)/'
	$(INSTALL_DATA) $(PGRAFT_PROGRAM_DIR)/pgraft.1 '$(DESTDIR)$(mandir)/man1/'
	$(INSTALL_DATA) $(PGRAFT_PROGRAM_DIR)/pgraft.bash '$(DESTDIR)$(datadir)/'
	$(INSTALL_DATA) $(PGRAFT_PROGRAM_DIR)/THIRD-PARTY-NOTICES $(LICENCES)/PROGRAM-NOTICES
endif

uninstall: uninstall-core
uninstall-core:
	rm -f '$(DESTDIR)$(pkglibdir)/pgraft_core.so' $(LICENCES)/LICENSE $(LICENCES)/THIRD-PARTY-NOTICES
	rm -f '$(DESTDIR)$(bindir)/pgraft' $(LICENCES)/PROGRAM-NOTICES
	rm -f '$(DESTDIR)$(mandir)/man1/pgraft.1' '$(DESTDIR)$(datadir)/pgraft.bash'
	[ ! -d $(LICENCES) ] || rmdir $(LICENCES)

else

THIS_FILE := $(strip $(if $(MAKEFILES),$(lastword $(MAKEFILE_LIST)),$(MAKEFILE_LIST)))
.PHONY: help
help: ## list the targets
	@file='$(subst ','\'',$(THIS_FILE))'; sed -n 's/^\([a-z-]*\):[^#]*## \(.*\)/  \1\t\2/p' \
	  "$$file" "$${file%Makefile}build/packages.mk" "$${file%Makefile}tests/outside/outside.mk" | expand -t 19
	@echo "Variables: PG_CONFIG (default pg_config), DESTDIR, prefix, KEEP=1 for demo and fault-runs, TIER for test,"
	@echo "  SECONDS, SEED, NODES, OPTIONS for chaos"

ifneq ($(MAKECMDGOALS),help)

# Make splits names at blanks, and it and the shell read these characters in their own way: a recipe
# would touch folders beside the tree.
UNFIT := \# $$ % * ? : ; & | < > ( ) [ ] { } ' " ` ! \ $()
unfit_in = $(strip $(if $(word 2,x$(1)x),blanks) $(foreach sign,$(UNFIT),$(findstring $(sign),$(1))))
PLACE := $(if $(call unfit_in,$(CURDIR)),$(CURDIR),$(THIS_FILE))
ifneq ($(call unfit_in,$(PLACE)),)
$(error pgraft: make does not work in a path with $(call unfit_in,$(PLACE)): "$(PLACE)". \
  Rename the folder, or move the tree, and run make there)
endif
override TOP := $(patsubst %/,%,$(dir $(abspath $(THIS_FILE))))
ifeq ($(wildcard $(TOP)/shim/pgraft_abi.h),)
$(error pgraft: $(TOP) is not the source tree of pgraft; run make -C with the folder that is)
endif

override ARTIFACTS := $(TOP)/artifacts
ifdef NEXT
# Beside the real build: what stands for the next release in tests of upgrades.  Nobody measures
# it, and optimising it would take longer than those tests.
override ARTIFACTS := $(TOP)/artifacts/next
CORE_OPTIONS := -p:PgRaftNextVersion=true -p:Optimize=false -p:DebugType=none \
	--artifacts-path $(ARTIFACTS)/dotnet
export PGRAFT_CPPFLAGS := -DPGRAFT_VERSION='"1.5"'
export COPT := -O0 -g0 -w
endif
ifdef PGRAFT_ARM64
# The core and the program for build/arm64/package.sh.  Debian's tools strip them.
override ARTIFACTS := $(TOP)/artifacts/arm64
CORE_OPTIONS := -p:CppCompilerAndLinker=$(TOP)/build/arm64/link.sh -p:StripSymbols=false \
	--artifacts-path $(ARTIFACTS)/dotnet
endif
RID := linux-$(if $(PGRAFT_ARM64)$(filter aarch64 arm64,$(shell uname -m)),arm64,x64)
EMULATOR := $(if $(PGRAFT_ARM64),$(TOP)/build/arm64/enter.sh bookworm)
CORE := $(ARTIFACTS)/core/pgraft_core.so
sources_in = $(shell find $(1) $(TOP)/build \( -name bin -o -name obj \) -prune -o \
	\( -name '*.cs' -o -name '*.csproj' -o -name '*.props' -o -name '*.targets' -o -name '*.html' -o -name notices.sh -o -name spool.sh \) -print) \
	$(wildcard $(TOP)/global.json $(TOP)/.editorconfig)
CORE_SOURCES = $(filter-out $(TOP)/src/PgRaft.Cli/%,$(call sources_in,$(TOP)/src))
# The stand-in for the next release rewinds and copies with this release's program.
PROGRAM := $(if $(NEXT),$(TOP)/artifacts,$(ARTIFACTS))/program/pgraft
PROGRAM_DIR := $(if $(WITHOUT_PROGRAM),,$(TOP)/artifacts/program)

# build/setup.sh puts the .NET SDK there on machines that have none.
SDK := $(TOP)/artifacts/dotnet/lib/dotnet
ifneq ($(wildcard $(SDK)/dotnet),)
export PATH := $(SDK):$(PATH)
export DOTNET_ROOT := $(SDK)
export DOTNET_SYSTEM_GLOBALIZATION_INVARIANT := 1
endif

# What is relative is meant from where make was called; PGXS runs elsewhere.
absolute = $(if $(filter /%,$(firstword $(1))),$(1),$(CURDIR)/$(1))
ifneq ($(findstring /,$(PG_CONFIG)),)
override PG_CONFIG := $(call absolute,$(PG_CONFIG))
endif
PLACES := $(strip $(foreach name,DESTDIR prefix,$(if $($(name)),$(name)='$(call absolute,$($(name)))')))
ifneq ($(call unfit_in,$(subst $() $(),,$(DESTDIR)$(prefix)))$(filter ~%,$(DESTDIR) $(prefix)),)
$(error pgraft: cannot install into "$(DESTDIR)$(prefix)": name a folder without \
  $(call unfit_in,$(subst $() $(),,$(DESTDIR)$(prefix)))$(filter ~%,$(DESTDIR) $(prefix)))
endif

# Major version, and a sum over the rest: two installations of one version share no objects.
SHIM_DIR = $(ARTIFACTS)/shim/pg$(shell $(PG_CONFIG) --version 2>/dev/null | \
	sed 's/[^0-9]*\([0-9]*\).*/\1/')-$(shell $(PG_CONFIG) 2>/dev/null | cksum | cut -d' ' -f1)
SHIM_FOLDERS = $(patsubst $(TOP)/%,$(SHIM_DIR)/%,$(sort $(dir $(wildcard $(TOP)/shim/*/*.c))))
SHIM_MAKE = $(MAKE) --no-print-directory -C $(SHIM_DIR) -f $(TOP)/Makefile PGRAFT_SHIM_BUILD=1 \
	PGRAFT_CORE=$(ARTIFACTS)/core PGRAFT_PROGRAM_DIR=$(PROGRAM_DIR) PG_CONFIG='$(PG_CONFIG)' with_llvm=no $(PLACES)

# sudo has a PATH of its own, in which another PostgreSQL may come first.
ifeq ($(origin PG_CONFIG) $(words $(MAKECMDGOALS)) $(filter install uninstall,$(MAKECMDGOALS)),file 1 $(MAKECMDGOALS))
BUILT_FOR := $(wildcard $(shell cat $(ARTIFACTS)/pg_config 2>/dev/null))
ifeq ($(shell command -v $(PG_CONFIG)),)
PG_CONFIG := $(or $(BUILT_FOR),$(PG_CONFIG))
else ifeq ($(wildcard $(SHIM_DIR)/pgraft.so),)
ifneq ($(BUILT_FOR),)
$(error pgraft: built for $(BUILT_FOR), and $(PG_CONFIG) is now $(shell command -v $(PG_CONFIG)); \
  say which PostgreSQL you mean: make $(MAKECMDGOALS) PG_CONFIG=$(BUILT_FOR))
endif
endif
endif

export PG_CONFIG

# What root builds in somebody's tree is theirs afterwards.
OWNER := $(TOP)/build/tree-owner.sh
GIVE_BACK = ; status=$$?; $(OWNER) give-back; exit $$status

.DEFAULT_GOAL := all
.PHONY: all shim core program install uninstall setup stage demo test test-all test-release test-long chaos \
	test-everything fault-runs mutations pictures verify fix bench clean distclean give-back check-headers check-dotnet

all: shim core $(if $(NEXT),,$(if $(PROGRAM_DIR),program)) ## build the shim, the core and, unless WITHOUT_PROGRAM=1, the program

check-headers:
	@test -f "$$($(PG_CONFIG) --includedir-server 2>/dev/null)/postgres.h" || { \
	  echo "pgraft: PostgreSQL's server headers are not installed for $(PG_CONFIG)." >&2; \
	  echo "pgraft: run build/setup.sh (or make setup), or set PG_CONFIG." >&2; exit 1; }

need_dotnet = command -v dotnet >/dev/null || { \
	  echo "pgraft: the .NET SDK is not on this PATH; run make setup, or build as the user who has it." >&2; \
	  exit 1; }

check-dotnet:
	@$(need_dotnet)

shim: check-headers ## build the C shim
	+@mkdir -p $(SHIM_FOLDERS) && $(SHIM_MAKE) all
	@command -v $(PG_CONFIG) 2>/dev/null >$(ARTIFACTS)/pg_config || :
	@$(OWNER) give-back

core: $(CORE) ## build the core library (NativeAOT)

program: $(PROGRAM) $(PROGRAM).1 $(PROGRAM).bash ## build the program pgraft (NativeAOT), its manual page and completion

# The program prints both, so they have every verb and option that its --help has.
$(PROGRAM).1 $(PROGRAM).bash: $(PROGRAM)
	$(EMULATOR) $(PROGRAM) $(if $(filter %.1,$@),--man,completion) >$@.new && mv $@.new $@
	@$(OWNER) give-back

# Both would build the same libraries.  Whoever has done that can have the two made side by side.
ifdef LIBRARIES_BUILT
CORE_OPTIONS += --no-dependencies -p:BuildProjectReferences=false
endif

# Both carry the name of the build, which in a checkout can change while their sources do not.
BUILD_NAME := $(shell bash $(TOP)/build/version.sh 2>/dev/null)
if_renamed = $(if $(filter-out $(BUILD_NAME),$(shell cat $(patsubst %/,%.name,$(dir $(1))) 2>/dev/null)),$(1))
ifeq ($(filter %+unknown,$(BUILD_NAME)),)
$(call if_renamed,$(CORE)) $(call if_renamed,$(PROGRAM)): check-dotnet
endif

# Without a .NET SDK, root can install what somebody else has built.
$(CORE): $(CORE_SOURCES)
$(PROGRAM): $(call sources_in,$(TOP)/src) | $(if $(LIBRARIES_BUILT),,$(CORE))
$(CORE) $(PROGRAM):
	@$(need_dotnet)
	@$(OWNER) check
	dotnet publish $(TOP)/src/PgRaft.$(if $(filter $(CORE),$@),Native,Cli) -c Release -r $(RID) -o $(@D) --nologo \
	  $(CORE_OPTIONS)
	@test -f $@ && touch $@ && echo '$(BUILD_NAME)' >$(@D).name
	@$(OWNER) give-back

install: all ## install into PG_CONFIG's directories, below DESTDIR
	+@$(SHIM_MAKE) install

uninstall: check-headers ## remove what install put there
	+@mkdir -p $(SHIM_DIR)/shim && $(SHIM_MAKE) uninstall

setup: ## install what is missing: PostgreSQL, headers, compiler
	@$(TOP)/build/setup.sh

stage: all ## private copy of PostgreSQL with pgraft, under artifacts/stage
	@$(TOP)/build/stage.sh$(GIVE_BACK)

# target, what it is: a second make, which sees what setup has installed.  Only a failure shows its output.
build_quietly = echo 'Building $(2)'; output=$$($(MAKE) -s --no-print-directory -f $(TOP)/Makefile $(1) 2>&1) || \
	{ printf '%s\n' "$$output" >&2; exit 1; }

demo: setup ## show three servers elect, replicate and fail over (KEEP=1 leaves them up)
	+@$(call build_quietly,shim,the extension (1 of 3))
	+@$(call build_quietly,core,its core (2 of 3; a few minutes the first time))
	+@$(call build_quietly,program,the program pgraft (3 of 3; a few minutes the first time))
	@$(TOP)/build/demo.sh$(GIVE_BACK)

# The scripts read TIER from the environment, where make puts it.
run_tests = @$(TOP)/build/test-tools.sh $(1) && $(TOP)/build/setup.sh && \
	$(OWNER) check && $(TOP)/build/test.sh --$(1)$(GIVE_BACK)

test: ## run the tests for every day, in 5 minutes (TIER="unit abi" runs some tiers)
	$(call run_tests,everyday)

test-all: ## run all other kinds of tests, a core of them on PostgreSQL 14 and 18, and verify, in 55 minutes
	$(call run_tests,slow)

test-release: ## before a release: rarer cases, and more seeds, sizes, versions and ways to install, in 40 minutes
	$(call run_tests,release)

test-long: ## limits on time, and tests that take minutes each: idle memory and CPU, twenty failovers and starts, frozen leaders, large states, ten minutes of load at each distance and while members change, a power failure at every sync, bad disks and links; not fault-runs
	$(call run_tests,long)

test-everything: ## every tier on this commit, as root, for many hours; continues where it was stopped (PARTS="hosts year")
	@$(TOP)/build/test-everything.sh $(PARTS)$(GIVE_BACK)

mutations: check-dotnet ## take the guards out one by one; each must be missed by a test
	@$(TOP)/tests/mutations/run.sh

fault-runs: check-dotnet ## seeded fault runs in one process (RUNS=100 SEED=1 SIZE=3, 5, 7 or 0: mixed; AT_ONCE=2; KEEP=1 keeps all histories)
	dotnet build $(TOP)/tests/PgRaft.Consensus.Tests -c Release --nologo -v q
	PGRAFT_FAULT_RUNS=$(or $(RUNS),100) PGRAFT_FAULT_SEED=$(or $(SEED),1) \
	  PGRAFT_FAULT_SIZE=$(or $(SIZE),0) PGRAFT_FAULT_AT_ONCE=$(or $(AT_ONCE),2) \
	  PGRAFT_FAULT_KEEP=$(ARTIFACTS)/fault-runs PGRAFT_FAULT_KEEP_ALL=$(or $(KEEP),0) \
	  $(TOP)/tests/PgRaft.Consensus.Tests/bin/Release/net11.0/PgRaft.Consensus.Tests \
	  -noLogo -noColor -explicit only -method '*.FaultTests.Many_runs'

chaos: ## real servers under faults (SECONDS=60 SEED=random NODES=3 OPTIONS=--keep-history and others)
	@TIER=chaos $(TOP)/build/test-tools.sh slow && $(TOP)/build/setup.sh
	@$(MAKE) --no-print-directory -f $(TOP)/Makefile all
	@$(TOP)/build/chaos.sh $(if $(SECONDS),--seconds $(SECONDS)) $(if $(SEED),--seed $(SEED)) \
	  $(if $(NODES),--nodes $(NODES)) $(OPTIONS)

pictures: ## take the pictures of the status page in docs/monitoring anew
	@TIER=cluster $(TOP)/build/test-tools.sh slow && $(TOP)/build/setup.sh
	@$(MAKE) --no-print-directory -f $(TOP)/Makefile all
	@$(TOP)/build/test.sh --tier cluster --filter '*StatusPagePicturesTests' --filter '*StatusPageDatabaseTests'
	cp $(ARTIFACTS)/screenshots/status-page*.png $(TOP)/docs/monitoring/
	cp $(ARTIFACTS)/screenshots/degraded.png $(TOP)/docs/monitoring/status-page-database.png

verify: ## check format, layering and style without writing
	@$(TOP)/build/verify.sh

fix: ## rewrite what verify can mend by itself
	@$(TOP)/build/fix.sh

bench: ## measure, beside etcd where it is installed (ETCD=1 fetches it; SECONDS=5 a line; PARTS=scrape)
	@$(TOP)/build/setup.sh $(if $(ETCD),--bench)
	@$(MAKE) --no-print-directory -f $(TOP)/Makefile all
	dotnet publish $(TOP)/tests/bench/Probes -c Release -r $(RID) -o $(ARTIFACTS)/probes --nologo -v q
	@$(TOP)/tests/bench/run.sh $(or $(SECONDS),5) $(PARTS)

clean: ## remove what was built; distclean: also the .NET SDK that setup put into artifacts/dotnet
	@$(OWNER) check
	[ ! -d '$(ARTIFACTS)' ] || find '$(ARTIFACTS)/' -mindepth 1 -maxdepth 1 ! -path '$(TOP)/artifacts/dotnet' \
	  -exec rm -rf -- {} +
	@rmdir '$(ARTIFACTS)' 2>/dev/null || :
	find '$(TOP)/src' '$(TOP)/tests' -depth -type d \( -name bin -o -name obj \) -exec rm -rf -- {} +

distclean: clean
	rm -rf -- '$(ARTIFACTS)'

give-back: ## give files that root has built in the tree to the tree's owner
	@$(OWNER) give-back

include $(TOP)/build/packages.mk
# A tree without the tests builds too.
-include $(TOP)/tests/outside/outside.mk

endif
endif
