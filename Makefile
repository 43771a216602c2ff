# Holdfast: every task has one verb. `make help` lists them, and make/ has the rules that they use.

all: build

include make/flavors.mk make/objects.mk make/program.mk make/tests.mk

.PHONY: all build build-all test-programs help deps run demo cluster test ci test-all check unit integration clients crash failover moves upgrade \
	mutants cost sim sim-protocol museum fuzz fuzz-corpus coverage compile-commands guided bench bench-manual soak wal-bench lint tidy format reference \
	dashboard-picture asan asan-unit asan-unit-build tsan tsan-network tsan-network-build arm64-tools arm64-build arm64-test docs-check clean \
	rehearsal install static static-program toolchain deb packages apt-repository image packages-test chart-test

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

upgrade: build ## the stores of all releases open; a rolling upgrade from the last one (built from git), or HOLDFAST_OLD, and back
	@old=$${HOLDFAST_OLD:-$$(scripts/released_version.sh)} && HOLDFAST_OLD=$$old tests/integration/run.sh upgrade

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
