# The programs of the tests and benchmarks.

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
$(B)/counted/%/all.o: $(B)/%/all.cc | $(PREPARED) $(PRECOMPILED)
	$(call compile,$(FLAVORED) -fsanitize-coverage=trace-pc)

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
