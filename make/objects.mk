# From sources to object files. Sources and tests are found by wildcard, so none is forgotten.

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

# The longest units start first, so that no processor waits for one at the end.
longest_first = $(foreach unit,$1,$(filter %/$(unit)/all.o,$2))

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

-include $(shell find $(sort $(B) $(T)) -name '*.d' 2>/dev/null)
