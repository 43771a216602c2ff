# Holdfast: every task has one verb. `make help` lists them.
#
# Object files go to build/<flavor>/, and with ARCH=amd64 or ARCH=arm64 on the other processor to build/<arch>/<flavor>/.
# Sources and tests are found by wildcard, so none is forgotten.

JOBS ?= $(shell nproc)
FLAVOR ?= release
HOST_ARCH := $(if $(filter aarch64,$(shell uname -m)),arm64,amd64)
ARCH := $(HOST_ARCH)
CROSS := $(filter-out $(HOST_ARCH),$(ARCH))
TRIPLET_amd64 := x86_64-linux-gnu
TRIPLET_arm64 := aarch64-linux-gnu
TRIPLET := $(or $(TRIPLET_$(ARCH)),$(error ARCH is amd64 or arm64, not "$(ARCH)"))
B := build/$(if $(CROSS),$(ARCH)/)$(FLAVOR)
# The tests are compiled once for all flavors that need not change the tests' own code.
T := $(if $(filter release quick quick-asan mutant,$(FLAVOR)),$(dir $(B))plain,$(B))
# The libraries of a static program: see scripts/sysroot.sh.
SYSROOT := build/$(ARCH)/sysroot

WARN := -Wall -Wextra -Wshadow -Wconversion -Wno-sign-conversion -Werror
CXXFLAGS := -std=c++23 -fno-omit-frame-pointer $(WARN) -Isrc -I. -isystem $(if $(CROSS),$(SYSROOT))/usr/include/lua5.1 -MMD -MP -pthread
# Without the name of this directory in the object files, ccache can give them to any clone.
CXXFLAGS += -fdebug-prefix-map=$(CURDIR)=.
CCACHE ?= $(shell command -v ccache)
# ccache, the lint, compilers and old releases are kept in the user's cache, or here if that cannot be written.
export XDG_CACHE_HOME := $(shell cache=$${XDG_CACHE_HOME:-$$HOME/.cache}; \
  mkdir -p "$$cache" 2>/dev/null && [ -w "$$cache" ] && echo "$$cache" || echo "$(CURDIR)/build/cache")
GCC := $(shell XDG_CACHE_HOME='$(XDG_CACHE_HOME)' scripts/gcc.sh $(if $(CROSS),$(TRIPLET)))
ifeq ($(origin CXX),default)
CXX := $(GCC)
endif
export CCACHE_SLOPPINESS := pch_defines,time_macros,include_file_mtime,include_file_ctime
LDFLAGS := -pthread $(shell command -v mold >/dev/null 2>&1 && echo -fuse-ld=mold)
# Lua as C++: its errors are exceptions, so destructors run. Its libraries are C and call it by name.
# Some of cjson's calls go by src/script/lua_cjson.cc first, and new strings by lua_strings.cc.
LUA_WRAPPED := strbuf_new strbuf_free strbuf_resize lua_checkstack lua_createtable _Z12luaS_newlstrP9lua_StatePKcm
LUA := $(LUA_WRAPPED:%=-Wl,--wrap=%) -l:liblua5.1-cjson.a -l:liblua5.1-bitop.a -l:liblua5.1-c++.a
LIBS := $(LUA) -levent -levent_pthreads -lssl -lcrypto -lrocksdb -lyaml-cpp -lfmt -lisal -luring -llz4 -lxxhash -ledit \
  -lsimdjson -lstemmer -lutf8proc
STATIC_LDFLAGS := -pthread -static-pie -Wl,--gc-sections --sysroot=$(SYSROOT) -B$(SYSROOT)/usr/lib/$(TRIPLET)
# Archives do not name the libraries that they need.
STATIC_LIBS := -lgflags -lsnappy -lbz2 -lz -lzstd -ltinfo -lbsd -lmd

# Results must not depend on the processor: char is signed, and a * b + c is rounded twice, as on x86-64.
ifeq ($(ARCH),arm64)
CXXFLAGS += -fsigned-char -ffp-contract=off -Wno-psabi
endif
# Programs for the other processor are all static, so an emulator needs nothing else to run them.
ifdef CROSS
CXX := $(GCC)
unexport CXX
CXXFLAGS += --sysroot=$(SYSROOT)
LDFLAGS := $(STATIC_LDFLAGS)
LIBS += $(STATIC_LIBS)
endif

# What a test calls is optimised, so the test itself need not be, but for the simulator's events. Simpler asserts and
# unwind tables compile sooner. An exception in an assert then ends its test case, which fails.
PLAIN := $(CXX) $(CXXFLAGS) -DDOCTEST_CONFIG_SUPER_FAST_ASSERTS -DDOCTEST_CONFIG_NO_TRY_CATCH_IN_ASSERTS -Og \
  -fno-dwarf2-cfi-asm -fno-asynchronous-unwind-tables
$(T)/tests/unit/%.o: PLAIN += -O0
$(T)/tests/support/sim/%.o: PLAIN += -O2

# Clang compiles without optimisation in half of gcc's time. Warnings are left to gcc, and the other
# options let it use Debian's fmt.
CLANG := clang++-22 -w -fclang-abi-compat=15 -DFMT_CONSTEVAL= -fpch-instantiate-templates -Xclang -fno-pch-timestamp
# Clang's objects are linked with gcc's, so it must use the same standard library.
WITH_LIBSTDCXX = --gcc-install-dir=$(dir $(shell $(GCC) -print-libgcc-file-name)) \
  -Wl,-rpath,$(dir $(realpath $(shell $(GCC) -print-file-name=libstdc++.so)))
SANITIZE := -fsanitize=address,undefined -fno-sanitize-recover=all

# Line numbers take time to compile, and do not change the code. DEBUG=-g1 adds them to a release.
DEBUG := $(if $(filter release quick coverage,$(FLAVOR)),,-g1)
CXXFLAGS += $(DEBUG)

ifeq ($(FLAVOR),release)
CXXFLAGS += -O2 $(if $(filter amd64,$(ARCH)),-march=x86-64-v2) -DHF_JEMALLOC
LIBS += -ljemalloc
else ifeq ($(FLAVOR),quick)
# The least processor time for a build: no optimisation, and the standard headers are read once.
# With a section for each function, every call is left to the linker, which `make check` relies on.
CXXFLAGS += -O0 -ffunction-sections
PRECOMPILED := $(B)/standard.h
else ifeq ($(FLAVOR),asan)
# gcc sees uninitialised values in std::regex and std::function that are not there, but only here.
CXXFLAGS += -O1 $(SANITIZE) -Wno-maybe-uninitialized
LDFLAGS += $(SANITIZE)
else ifeq ($(FLAVOR),quick-asan)
CXX := $(CLANG) $(WITH_LIBSTDCXX)
CXXFLAGS += -O0 $(SANITIZE)
LDFLAGS += $(SANITIZE)
PRECOMPILED := $(B)/standard.h
else ifeq ($(FLAVOR),tsan)
CXXFLAGS += -O1 -fsanitize=thread -Wno-maybe-uninitialized
LDFLAGS += -fsanitize=thread
else ifeq ($(FLAVOR),quick-tsan)
CXX := $(CLANG) $(WITH_LIBSTDCXX)
CXXFLAGS += -O0 -fsanitize=thread
LDFLAGS += -fsanitize=thread
PRECOMPILED := $(B)/standard.h
else ifeq ($(FLAVOR),mutant)
CXXFLAGS += -O1 -DHOLDFAST_MUTANTS -Wno-maybe-uninitialized
else ifeq ($(FLAVOR),fuzz)
CXX := $(CLANG) $(WITH_LIBSTDCXX)
CXXFLAGS += -O1 $(SANITIZE) -fsanitize=fuzzer-no-link
LDFLAGS += $(SANITIZE)
else ifeq ($(FLAVOR),coverage)
CXX := $(CLANG) $(WITH_LIBSTDCXX)
CXXFLAGS += -O0 -fprofile-instr-generate -fcoverage-mapping -mllvm -runtime-counter-relocation
LDFLAGS += -fprofile-instr-generate
PRECOMPILED := $(B)/standard.h
else
$(error FLAVOR is release, quick, asan, quick-asan, tsan, quick-tsan, mutant, fuzz or coverage, not "$(FLAVOR)")
endif

MAIN_SRC := src/cli/main.cc
LIB_SRC := $(filter-out $(MAIN_SRC),$(shell find src -name '*.cc'))
TEST_DIRS := tests/unit
TEST_SRC := $(shell find $(TEST_DIRS) tests/support -name '*.cc')
SIM_SRC := $(filter-out tests/sim/protocol_%.cc tests/sim/sim_replica.cc,$(wildcard tests/sim/*.cc))

# A layer with all its folders is compiled as one unit, and so is each folder of tests: headers and
# templates are then compiled once, which saves two thirds of the time. The commands are a unit of
# their own, so that no unit keeps the others waiting. SPLIT=1 compiles each file by itself, and
# APART does so with the files that it names.
COMMANDS := src/server/commands
ALONE := $(if $(SPLIT),%,tests/support/command_fixture.cc $(APART))
layer_of = src/$(word 2,$(subst /, ,$1))
unit_of = $(if $(filter $(COMMANDS)/%,$1),$(COMMANDS),$(if $(filter src/%,$1),$(call layer_of,$1),$(patsubst %/,%,$(dir $1))))
object_of = $(if $(filter src/%,$1),$(B),$(T))/$(if $(filter $(ALONE),$1),$(1:.cc=.o),$(call unit_of,$1)/all.o)
objects = $(sort $(foreach file,$1,$(call object_of,$(file))))
files_in = $(sort $(foreach file,$(filter-out $(ALONE),$(filter $1/%,$(LIB_SRC) $(TEST_SRC) $(SIM_SRC))),\
  $(if $(filter $1,$(call unit_of,$(file))),$(file))))
MAIN_OBJ := $(B)/$(MAIN_SRC:.cc=.o)
# A release compiles the layers that no request passes through in two thirds of the time.
COLD := $(addprefix src/,cli coord node options)
COLD_SRC := $(filter $(COLD:=/%),$(LIB_SRC))
ifeq ($(FLAVOR),release)
$(call objects,$(COLD_SRC)) $(MAIN_OBJ): CXXFLAGS += -Og
endif
LIB_OBJ := $(call objects,$(filter-out $(COLD_SRC),$(LIB_SRC))) $(call objects,$(COLD_SRC)) \
  $(B)/dashboard_page.o $(B)/command_texts.o
TEST_OBJ := $(call objects,$(TEST_SRC))

.PHONY: all build build-all test-programs help deps run demo cluster test ci test-all check unit integration clients crash failover moves upgrade \
	mutants cost sim sim-protocol museum fuzz fuzz-corpus coverage compile-commands guided bench bench-manual soak wal-bench lint tidy format reference \
	dashboard-picture asan asan-unit asan-unit-build tsan tsan-network tsan-network-build arm64-tools arm64-build arm64-test docs-check clean \
	rehearsal install static static-program toolchain deb packages apt-repository image packages-test chart-test

# The longest units start first, so that no processor waits for one at the end.
longest_first = $(foreach unit,$1,$(filter %/$(unit)/all.o,$2))

all: build
build: $(call longest_first,$(addprefix src/,replica server cli server/commands gateway node store search),$(LIB_OBJ))
ifeq ($(B),build/release)
build: build/holdfast
build/holdfast: $(B)/holdfast
	@ln -sf $(FLAVOR)/holdfast $@
else
build: $(B)/holdfast
endif

# The packages are checked first, because the file that needs a missing one may be minutes away.
$(B)/packages: scripts/gcc.sh debian/control
	@mkdir -p $(@D)
	@scripts/deps.sh --check $(CXX) $(CXXFLAGS) -x c++ - -x none $(LDFLAGS) $(LIBS)
	@touch $@
PREPARED := $(if $(CROSS),$(SYSROOT)/complete,$(B)/packages)
$(B)/revision.o $(B)/dashboard_page.o $(B)/command_texts.o: | $(PREPARED)

# Clang's result names the file that it was made of. That must not be a file of this clone, because
# ccache gives the result to other clones too.
$(B)/standard.h: | $(PREPARED)
	@mkdir -p $(@D)
	@grep -rhE '^#include <([a-z_]+|fmt/format.h)>' src | sort -u >$@
	@$(CCACHE) $(CXX) $(filter-out -MMD -MP,$(CXXFLAGS)) $$(sed 's/.*<\(.*\)>/-include \1/' $@) \
	  -x c++-header -c -o $@.gch /usr/include/stdc-predef.h

$(SYSROOT)/complete: scripts/sysroot.sh
	@echo "fetch $(@D)"
	@scripts/sysroot.sh $(ARCH) $(TRIPLET) $(@D) '$(GCC)'
	@touch $@

# $(call update,COMMAND): the target gets the command's output, and stays untouched if it has that already.
update = @mkdir -p $(@D) && text=$$($1) && { [ "$$text" = "$$(cat $@ 2>/dev/null)" ] || printf '%s\n' "$$text" >$@; }
# A commit costs no more than one link.
$(B)/revision.cc: FORCE
	$(call update,printf '\043include "base/version.h"\nstd::string_view holdfast::revision() { return "%s"; }\n' "$$(scripts/revision.sh)")
# $(call embed,HEADER,FUNCTION): the function returns the text of the first prerequisite, in which
# a line "/* include FILE */" gives way to that file.
define embed
@mkdir -p $(@D)
@{ printf '#include "$1"\nstd::string_view holdfast::$2() { return R"page('; \
  awk '$$1 $$2 != "/*include" { print; next } { while ((getline line < ("$(<D)/" $$3)) > 0) print line }' $<; \
  printf ')page"; }\n'; } >$@
endef
$(B)/dashboard_page.cc: src/node/dashboard/dashboard.html $(wildcard src/node/dashboard/page/*)
	$(call embed,node/dashboard/dashboard.h,dashboard_page)
$(B)/command_texts.cc: $(COMMANDS)/reference.md
	$(call embed,server/commands/reference.h,command_texts)
$(B)/revision.o $(B)/dashboard_page.o $(B)/command_texts.o: %.o: %.cc
	@$(CXX) $(CXXFLAGS) -c -o $@ $<
FORCE:

# The linker keeps the first copy of an inline function, so the best optimised objects always come first.
define link
@echo "link $@"
@$(CXX) $(LDFLAGS) -o $@ $^ $(LIBS)
endef

$(B)/holdfast: $(LIB_OBJ) $(MAIN_OBJ) $(B)/revision.o
	$(link)

# The layers that run commands are compiled twice: first to count what scripts/train.py makes them
# do, and then by those counts. A program for the other processor cannot be trained here.
HOT := $(addprefix src/,base engine gateway replica resp server server/commands store)
TRAINING_OBJ := $(HOT:%=$(B)/training/%/all.o)
UNTRAINED_OBJ := $(filter-out $(HOT:%=$(B)/%/all.o),$(LIB_OBJ)) $(MAIN_OBJ)
TRAINING_PACKAGES := libhiredis-dev python3 redis-tools
GUIDED ?= $(if $(CROSS)$(SPLIT)$(filter-out release,$(FLAVOR)),,1)
PROGRAM_OBJ := $(if $(GUIDED),$(HOT:%=$(B)/guided/%/all.o) $(UNTRAINED_OBJ),$(LIB_OBJ) $(MAIN_OBJ))

$(B)/training/holdfast: $(TRAINING_OBJ) $(UNTRAINED_OBJ) $(B)/revision.o
	$(link) -fprofile-generate

$(B)/guided/counts: $(TRAINING_OBJ) scripts/train.py | $(B)/training/holdfast build/tests/load
	@echo "train $(B)/training/holdfast"
	@rm -f $(TRAINING_OBJ:.o=.gcda)
	@HOLDFAST=$(B)/training/holdfast scripts/train.py
	@mkdir -p $(@D)
	@touch $@

$(B)/guided/holdfast: $(PROGRAM_OBJ) $(B)/revision.o
	$(link)

STATIC_INPUT := $(PROGRAM_OBJ) $(B)/revision.o $(B)/packaging/static.o
$(B)/holdfast-static: $(STATIC_INPUT) $(SYSROOT)/complete
	@echo "link $@"
	@$(CXX) $(STATIC_LDFLAGS) -o $@ $(STATIC_INPUT) $(LIBS) $(STATIC_LIBS)
	@! readelf -d $@ | grep -E 'R(UN)?PATH' || { rm $@; \
	  echo "$(CXX) has added this search path, with which a static program crashes. Use another GCC." >&2; exit 1; }

# The static program without glibc, as one object file: see packaging/RELINKING.
$(B)/holdfast-static.o: $(STATIC_INPUT) $(SYSROOT)/complete
	@$(CXX) -r -Wl,-S -L$(SYSROOT)/usr/lib/$(TRIPLET) -static -o $@ $(STATIC_INPUT) $(LIBS) $(STATIC_LIBS) -lstdc++

$(B)/unit_tests: $(REPLACING) $(LIB_OBJ) $(TEST_OBJ)
	$(link) $(if $(REPLACING),-Xlinker --allow-multiple-definition)

# `make test` has the unit tests of the layers that keep the data. The others take as long again to compile.
CORE_TESTS := $(addprefix tests/unit/,base coord engine history replica store)
CORE_TEST_OBJ := $(call objects,$(filter $(CORE_TESTS:=/%) tests/support/%,$(TEST_SRC)))
$(B)/core_tests: $(LIB_OBJ) $(CORE_TEST_OBJ)
	$(link)

SIMULATED := $(call objects,$(wildcard tests/support/sim/*.cc))
SIM_OBJ := $(SIMULATED) $(call objects,$(SIM_SRC) tests/support/command_fixture.cc $(wildcard tests/support/history/*.cc))
$(B)/sim: $(LIB_OBJ) $(SIM_OBJ)
	$(link)

$(B)/sim_protocol: $(LIB_OBJ) $(patsubst %,$(T)/tests/sim/%.o,protocol_main protocol_world protocol_faults sim_replica campaign)
	$(link)

$(B)/power_cut: $(LIB_OBJ) $(SIMULATED) $(T)/tests/crash/power_cut.o
	$(link)

test-programs: $(call longest_first,$(addprefix tests/,unit/replica sim unit/coord unit/store),$(CORE_TEST_OBJ) $(SIM_OBJ)) \
  $(B)/core_tests $(B)/sim $(B)/power_cut

# The cost test alone, with a server whose basic blocks and copies report to tests/cost/count_steps.cc.
COUNTED := $(addprefix src/,base engine json options replica resp script search server server/commands store)
$(B)/cost_test: $(COUNTED:%=$(B)/counted/%/all.o) $(B)/command_texts.o $(SIMULATED) \
  $(patsubst %,$(T)/tests/%.o,cost/count_steps unit/server/command_cost_test support/command_fixture support/main)
	$(link) -Wl,--wrap=memcpy,--wrap=memmove,--wrap=memset

$(B)/fuzz_%: $(LIB_OBJ) $(SIMULATED) $(B)/tests/fuzz/fuzz_%.o
	$(link) -fsanitize=fuzzer

# These programs measure one part alone: a table, the protocol between nodes, or the log.
$(B)/%_bench: $(LIB_OBJ) $(B)/tests/bench/%_bench.o
	$(link)
build/wal_bench: $(B)/wal_bench
	@ln -sf $(FLAVOR)/wal_bench $@

# Each file in tests/programs is a client that is linked with hiredis.
PROGRAM_CXX = $(CCACHE) $(CXX) -std=c++23 -I. -Isrc -O1 -g1 -fdebug-prefix-map=$(CURDIR)=. $(WARN) -Wno-conversion
build/tests/%: tests/programs/%.cc
	@mkdir -p $(@D)
	@$(PROGRAM_CXX) -c -o $@.o $<
	@$(CXX) -o $@ $@.o $(filter %.o,$^) -lhiredis -levent -lssl -lcrypto
# The load of the benchmarks has the loop of `holdfast bench`, and needs no other part of the server.
build/tests/load: build/tests/load_loop.o
build/tests/load_loop.o: src/cli/bench/load_loop.cc src/cli/bench/load_loop.h src/base/status.h
	@mkdir -p $(@D)
	@$(PROGRAM_CXX) -c -o $@ $<

# Make would delete the files that only a pattern names.
.PRECIOUS: $(B)/%.o $(B)/%/all.cc $(T)/%/all.cc

# A first build counts its units as they start.
PLANNED := $(filter $(B)/src/%,$(LIB_OBJ) $(MAIN_OBJ))
MISSING := $(filter-out $(wildcard $(PLANNED)),$(PLANNED))
progress = $(if $(filter $@,$(MISSING)),$(eval STARTED += $@)[$(words $(STARTED))/$(words $(MISSING))] )

# $(call compile,COMMAND)
define compile
@mkdir -p $(@D)
@echo "$(progress)c++ $(patsubst $(B)/%/all.cc,%,$(<:$(T)/%/all.cc=%))"
@$1 -c -o $@ $<
endef
FLAVORED = $(CCACHE) $(CXX) $(CXXFLAGS) $(PRECOMPILED:%=-include % -fpch-preprocess)
list_unit = $(call update,printf '\043include "%s"\n' $(call files_in,$*))

$(B)/%/all.cc: FORCE
	$(list_unit)
$(B)/%/all.o: $(B)/%/all.cc | $(PREPARED) $(PRECOMPILED)
	$(call compile,$(FLAVORED))
$(B)/%.o: %.cc | $(PREPARED) $(PRECOMPILED)
	$(call compile,$(FLAVORED))

ifneq ($(T),$(B))
$(T)/%/all.cc: FORCE
	$(list_unit)
$(T)/%/all.o: $(T)/%/all.cc | $(PREPARED)
	$(call compile,$(CCACHE) $(PLAIN))
$(T)/%.o: %.cc | $(PREPARED)
	$(call compile,$(CCACHE) $(PLAIN))
endif

$(B)/counted/%/all.o: $(B)/%/all.cc | $(PREPARED) $(PRECOMPILED)
	$(call compile,$(FLAVORED) -fsanitize-coverage=trace-pc)
$(B)/training/%/all.o: $(B)/%/all.cc | $(PREPARED)
	$(call compile,$(CXX) $(CXXFLAGS) -fprofile-generate)
# gcc finds the counts, and knows a private function in them, by the name of the training's output.
GUIDED_FLAGS = -dumpdir $(B)/training/$*/ -dumpbase all -fprofile-use -fprofile-partial-training -fprofile-correction \
  --param max-inline-insns-auto=150 -Wno-all -Wno-error -Werror=missing-profile
$(B)/guided/%/all.o: $(B)/%/all.cc $(B)/guided/counts
	$(call compile,$(CXX) $(CXXFLAGS) $(GUIDED_FLAGS))

# --- tasks ---

TEST_PYTHON := PYTHONPATH=tests/integration /usr/bin/python3

help: ## this list
	@grep -hE '^[a-z0-9-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:[^#]*## */\t/' | expand -t 19

deps: ## install the missing Debian packages, for the build and for all tests
	@scripts/deps.sh

build-all:
	@scripts/deps.sh --build redis-tools python3
	@$(MAKE) --no-print-directory -j$(JOBS) build

run: build-all ## build and start a durable server on 127.0.0.1:6380, with its dashboard on port 9380
	@exec build/holdfast conf/standalone.yaml $$(grep -q '^http:' conf/standalone.yaml || echo --set http.port=9380)

demo: build-all ## a small cluster loses its primary under load, and no acknowledged write
	@exec build/holdfast demo

test: ## the unit tests of storage and replication, the simulator, power cuts, and the promises of the README; needs no root
	@scripts/deps.sh --test
	@scripts/test.sh

ci: deps test ## what a change must pass: also all unit tests, lint, sanitizers, clients, the manual, an upgrade and a rehearsal
	@scripts/test.sh --ci

test-all: deps ## what a release must pass: `make ci` and all the rest; it goes on where it stopped, or runs the steps in ONLY
	@scripts/test.sh --all $(ONLY)

# `make check` compiles the files that were edited last, and are not committed yet, by themselves. The
# functions of such a file of src replace those in its layer's object, which may therefore stay old.
# A file of tests must leave its unit instead, or its old tests would run too.
EDITED = $(shell { git diff --name-only HEAD; git ls-files --others --exclude-standard; } 2>/dev/null | \
  grep '\.cc$$' | xargs -r ls -t 2>/dev/null | head -n 8)
EDITED_SRC = $(filter $(LIB_SRC),$(EDITED))
EDITED_OBJ = $(EDITED_SRC:%.cc=build/quick/%.o)
check: ## while you work: the unit tests that are quick without optimisation, and the house lint; TEST_ARGS="-tc=NAME": one test
	@scripts/deps.sh --build doctest-dev
	@$(MAKE) --no-print-directory -s -j$(JOBS) FLAVOR=quick build/quick/packages $(EDITED_OBJ)
	@$(MAKE) --no-print-directory -s -j$(JOBS) FLAVOR=quick $(EDITED_SRC:%=--old-file=%) REPLACING="$(EDITED_OBJ)" \
	  APART="$(filter tests/%,$(EDITED))" build/quick/unit_tests
	@build/quick/unit_tests -tse=slow $(TEST_ARGS)
	@$(MAKE) --no-print-directory tidy

unit: ## unit tests of this flavor
	@$(MAKE) --no-print-directory -j$(JOBS) $(B)/unit_tests
	@$(B)/unit_tests $(TEST_ARGS)

integration: build ## real processes, redis-cli, hiredis, kill -9; ONLY selects a folder, or files by a part of their names
	@scripts/deps.sh --test
	@tests/integration/run.sh $(ONLY)

clients: build ## client libraries: python3-redis, ioredis, node-redis
	@$(MAKE) --no-print-directory integration ONLY=clients_test

crash: build ## turned bits (FLIPS), power cuts on the simulated disk (STATES), kill -9 under load (ROUNDS)
	@$(MAKE) --no-print-directory -j$(JOBS) $(B)/power_cut $(B)/unit_tests
	@HOLDFAST_FLIPS=$(or $(FLIPS),10000) $(B)/unit_tests -tc='*verify finds every bit*'
	@scripts/power_cuts.sh $(B)/power_cut $(or $(STATES),100000)
	@tests/crash/kill_rounds.py --rounds $(or $(ROUNDS),50)

failover: build ## kill, stop, pause, cut off primaries, ROUNDS of each kind, clients watching: times, nothing lost
	@HOLDFAST_ROUNDS=$(or $(ROUNDS),1) $(TEST_PYTHON) tests/integration/replication/failover_test.py

moves: build ## slots move, ROUNDS times, and a process is killed within KILLS moves: how long they stand still, nothing lost
	@HOLDFAST_MOVE_ROUNDS=$(or $(ROUNDS),200) HOLDFAST_MOVE_KILLS=$(or $(KILLS),200) $(TEST_PYTHON) tests/integration/cluster/moves_test.py

upgrade: build ## a cluster goes from each released version (built from git), or HOLDFAST_OLD, to this one and back, under load
	@for commit in $(if $(HOLDFAST_OLD),given,$$(scripts/released_version.sh --list)); do \
	  old=$${HOLDFAST_OLD:-$$(scripts/released_version.sh $$commit)} && \
	  HOLDFAST_EVERY_WAY=1 HOLDFAST_OLD=$$old HOLDFAST_TEST_JOBS=1 HOLDFAST_TEST_TIMEOUT=0 \
	    tests/integration/run.sh upgrade || exit; done

mutants: ## each forbidden mistake, made alone: a test must fail
	@scripts/mutants.sh $(ONLY)

cost: ## the cost test, with a count of the steps that each command takes in a turn
	@$(MAKE) --no-print-directory -j$(JOBS) FLAVOR=quick build/quick/cost_test
	@build/quick/cost_test $(TEST_ARGS)

sim: ## whole nodes on simulated disks, network and clocks, SEEDS seeds (or the one SEED)
	@$(MAKE) --no-print-directory -j$(JOBS) $(B)/sim
	@$(B)/sim --seeds $(or $(SEEDS),300) $(if $(SEED),--seed $(SEED)) $(SIM_ARGS)

sim-protocol: ## the replication protocol alone, SEEDS seeds (or the one SEED)
	@$(MAKE) --no-print-directory -j$(JOBS) $(B)/sim_protocol
	@$(B)/sim_protocol --seeds $(or $(SEEDS),1000) $(if $(SEED),--seed $(SEED))

museum: ## historical mistakes of replication, each made alone: the simulator must catch it
	@scripts/museum.sh $(or $(SEEDS),10000) $(ONLY)

fuzz: ## libFuzzer targets, FUZZ_SECONDS each
	@scripts/fuzz.sh $(or $(FUZZ_SECONDS),60)

fuzz-corpus: ## the corpus of each libFuzzer target, under AddressSanitizer and UBSan
	@scripts/fuzz.sh --corpus

coverage: ## the lines that the tests reach, by folder; ONLY selects integration tests
	@scripts/deps.sh clang-22 libclang-rt-22-dev llvm-22
	@$(MAKE) --no-print-directory -j$(JOBS) FLAVOR=coverage $(addprefix build/coverage/,holdfast unit_tests sim sim_protocol power_cut)
	@scripts/coverage.py $(ONLY)

compile-commands: ## compile_commands.json, for clangd and other editors' tools
	@scripts/compile_commands.py $(CXX) $(filter-out -MMD -MP -Werror,$(CXXFLAGS))

guided: ## build/release/guided/holdfast: the faster build of the packages, which is compiled by a profile
	@scripts/deps.sh --build $(TRAINING_PACKAGES)
	@$(MAKE) --no-print-directory -j$(JOBS) $(B)/guided/holdfast

bench: guided build/tests/load build/tests/queue_load build/tests/flood ## side by side with Redis 8.8 and Valkey 9.1, as ratios; BENCH_ARGS="--section NAME": one part
	@HOLDFAST=$(B)/guided/holdfast scripts/bench.py $(BENCH_ARGS)

bench-manual: guided build/tests/load build/tests/queue_load build/tests/flood ## all figures of docs/BENCHMARKS.md in one run, into build/bench; ONLY selects parts
	@HOLDFAST=$(B)/guided/holdfast scripts/bench_manual.sh $(ONLY)

soak: build ## half an hour as a cache, beside Redis; SOAK_ARGS="--minutes N --limit-mb N"
	@scripts/soak.py $(SOAK_ARGS)

wal-bench: ## the log alone, beside the device and fio
	@scripts/deps.sh fio
	@$(MAKE) --no-print-directory -j$(JOBS) build/wal_bench
	@build/wal_bench

arm64-tools:
	@scripts/deps.sh qemu-user
	@$(MAKE) --no-print-directory ARCH=arm64 toolchain
	@$(MAKE) --no-print-directory ARCH=arm64 build/arm64/sysroot/complete

arm64-build: arm64-tools
	@$(MAKE) --no-print-directory -j$(JOBS) ARCH=arm64 $(addprefix build/arm64/$(FLAVOR)/,holdfast-static unit_tests) \
	  TEST_DIRS="$(addprefix tests/unit/,$(or $(ONLY),base engine json store replica search))"

# qemu's default processor has extensions that are slow to emulate, and that a Raspberry Pi 4 lacks.
arm64-test: arm64-build ## under qemu: ARM64's unit tests of the layers up to replica and search (or ONLY), and stores moved between processors
	@$(MAKE) --no-print-directory -j$(JOBS) FLAVOR=release build
	@qemu-aarch64 -cpu cortex-a72 build/arm64/$(FLAVOR)/unit_tests $(TEST_ARGS)
	@HOLDFAST_ARM64=build/arm64/$(FLAVOR)/holdfast-static $(TEST_PYTHON) tests/packaging/arm64_test.py

asan: ## all unit and integration tests under AddressSanitizer and UBSan
	@scripts/deps.sh --test
	@$(MAKE) --no-print-directory FLAVOR=asan -j$(JOBS) build build/asan/unit_tests
	@build/asan/unit_tests
	@HOLDFAST=build/asan/holdfast tests/integration/run.sh

asan-unit-build:
	@scripts/deps.sh --build clang-22 libclang-rt-22-dev llvm-22 doctest-dev
	@$(MAKE) --no-print-directory FLAVOR=quick-asan -j$(JOBS) build/quick-asan/unit_tests

asan-unit: asan-unit-build ## the unit tests of `make check` under AddressSanitizer and UBSan
	@build/quick-asan/unit_tests -tse=slow $(TEST_ARGS)

tsan: ## all unit tests under ThreadSanitizer
	@$(MAKE) --no-print-directory FLAVOR=tsan -j$(JOBS) build build/tsan/unit_tests
	@TSAN_OPTIONS=suppressions=tests/support/tsan.supp build/tsan/unit_tests

tsan-network-build:
	@scripts/deps.sh clang-22 libclang-rt-22-dev llvm-22
	@$(MAKE) --no-print-directory FLAVOR=quick-tsan -j$(JOBS) build build/quick-tsan/unit_tests \
	  TEST_DIRS="$(patsubst %,tests/unit/base/%_test.cc,reactor net tls_net threaded_net)"

tsan-network: tsan-network-build ## the tests of sockets, TLS and the server under ThreadSanitizer, with network threads
	@scripts/tsan_network.sh build/quick-tsan

cluster: build-all ## start a local cluster (3 coordinators, 3 storage nodes, a gateway), and say how to use it
	@build/holdfast cluster start

lint: tidy ## the house lint; format, lint and types of all files, or of those changed since BASE
	@scripts/lint.sh $(BASE)

tidy: ## the house lint alone: layers, seams, folders, paths in the manual
	@python3 scripts/tidy.py

format: ## rewrite sources with clang-format
	@scripts/deps.sh clang-format-22
	@git ls-files 'src/*.cc' 'src/*.h' 'tests/*.cc' 'tests/*.h' | xargs clang-format-22 -i

dashboard-picture: build ## docs/dashboard.png, of a cluster that works
	@scripts/deps.sh chromium
	@$(TEST_PYTHON) tests/integration/operation/dashboard_picture.py docs/dashboard.png

reference: build ## write conf/reference.yaml from the option table, and docs/COMMANDS.md from the command table
	@build/holdfast reference > conf/reference.yaml
	@build/holdfast reference --commands > docs/COMMANDS.md

PREFIX ?= /usr/local
ETC ?= $(if $(filter /usr /usr/local,$(PREFIX)),/etc,$(PREFIX)/etc)
UNITS ?= $(PREFIX)/lib/systemd/system
install: build ## install for all users of this machine: PREFIX (/usr/local), DESTDIR
	@packaging/install.sh "$(DESTDIR)" "$(PREFIX)" "$(ETC)" "$(UNITS)"

# The verbs that make files to pass on work for both processors, unless ARCH names one.
ARCHS := $(if $(filter command line,$(origin ARCH)),$(ARCH),amd64 arm64)
for_each_arch = for arch in $(ARCHS); do $(MAKE) --no-print-directory ARCH=$$arch $1 || exit; done

static: ## build/dist/holdfast-amd64 and -arm64: each is one file that runs on any Linux
	@$(call for_each_arch,static-program)

toolchain:
	@scripts/deps.sh --build debian-archive-keyring dpkg-dev $(if $(CROSS),gcc-$(subst _,-,$(TRIPLET)) libc6-dev-$(ARCH)-cross) $(if $(filter amd64,$(ARCH)),nasm) \
	  $(if $(GUIDED),$(TRAINING_PACKAGES))
	@$(if $(CROSS),scripts/gcc.sh --install $(TRIPLET) >/dev/null)

static-program: toolchain
	@$(MAKE) --no-print-directory -j$(JOBS) $(B)/holdfast-static
	@mkdir -p build/dist
	@$(TRIPLET)-strip -o build/dist/holdfast-$(ARCH) $(B)/holdfast-static
	@ls build/dist/holdfast-$(ARCH)

# A program for this machine writes the manual page of the options.
deb: static-program ## build/holdfast_VERSION_ARCH.deb for Debian 11 to 13, with a service
	@$(MAKE) --no-print-directory -j$(JOBS) $(B)/holdfast-static.o
	@$(MAKE) --no-print-directory -j$(JOBS) ARCH=$(HOST_ARCH) build
	@scripts/package.sh $(ARCH) $(B)

packages: ## build/dist: a .deb, a tar file and a relink kit for each processor
	@$(call for_each_arch,deb)

apt-repository: ## build/dist/apt: a repository of static files, signed with the gpg key KEY
	$(if $(KEY),,$(error name the gpg key that signs the repository: make apt-repository KEY=you@example.org))
	@$(MAKE) --no-print-directory packages
	@scripts/apt_repository.sh build/dist/apt "$(KEY)" $(ARCHS:%=build/dist/holdfast_*_%.deb)

image: static ## build/dist/holdfast-image*.tar: container images, made without a daemon or a registry
	@scripts/deps.sh --build python3
	@python3 scripts/image.py build/dist $(ARCHS)

packages-test: packages image ## as root: the first SET in fresh Debians and an empty root, apt, the image under load
	@tests/packaging/run.sh $(ONLY)

chart-test: static-program ## the Helm chart: lint, API types, and its pods in network namespaces, with the image's program
	@HOLDFAST="$(or $(HOLDFAST),build/dist/holdfast-$(ARCH))" tests/packaging/chart.sh

docs-check: build ## run the commands of the README and the manual as they are written
	@python3 scripts/error_pages.py
	@scripts/deps.sh curl prometheus
	@scripts/docs_check.sh
	@tests/integration/run.sh command_reference

rehearsal: build-all ## a team's first year by the manual, beside stock Redis and real applications; ONLY=group or ONLY=cluster
	@for shape in $(or $(ONLY),group cluster); do tests/rehearsal/run.sh $$shape || exit; done

clean: ## remove what was built
	@rm -rf build

-include $(shell find $(sort $(B) $(T)) -name '*.d' 2>/dev/null)
