# The program `holdfast`: plain, guided by a profile, and static.

# The linker keeps the first copy of an inline function, so the best optimised objects always come first.
define link
@echo "link $@"
@$(CXX) $(LDFLAGS) -o $@ $^ $(LIBS)
endef

$(B)/holdfast: $(LIB_OBJ) $(MAIN_OBJ) $(B)/revision.o
	$(link)

build: $(call longest_first,$(addprefix src/,replica server cli server/commands gateway node store search),$(LIB_OBJ))
ifeq ($(B),build/release)
build: build/holdfast
build/holdfast: $(B)/holdfast
	@ln -sf $(FLAVOR)/holdfast $@
else
build: $(B)/holdfast
endif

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

$(B)/training/%/all.o: $(B)/%/all.cc | $(PREPARED)
	$(call compile,$(CXX) $(CXXFLAGS) -fprofile-generate)
# gcc finds the counts, and knows a private function in them, by the name of the training's output.
GUIDED_FLAGS = -dumpdir $(B)/training/$*/ -dumpbase all -fprofile-use -fprofile-partial-training -fprofile-correction \
  --param max-inline-insns-auto=150 -Wno-all -Wno-error -Werror=missing-profile
$(B)/guided/%/all.o: $(B)/%/all.cc $(B)/guided/counts
	$(call compile,$(CXX) $(CXXFLAGS) $(GUIDED_FLAGS))

STATIC_INPUT := $(PROGRAM_OBJ) $(B)/revision.o $(B)/packaging/static.o
$(B)/holdfast-static: $(STATIC_INPUT) $(SYSROOT)/complete
	@echo "link $@"
	@$(CXX) $(STATIC_LDFLAGS) -o $@ $(STATIC_INPUT) $(LIBS) $(STATIC_LIBS)
	@! readelf -d $@ | grep -E 'R(UN)?PATH' || { rm $@; \
	  echo "$(CXX) has added this search path, with which a static program crashes. Use another GCC." >&2; exit 1; }

# The static program without glibc, as one object file: see packaging/RELINKING.
$(B)/holdfast-static.o: $(STATIC_INPUT) $(SYSROOT)/complete
	@$(CXX) -r -Wl,-S -L$(SYSROOT)/usr/lib/$(TRIPLET) -static -o $@ $(STATIC_INPUT) $(LIBS) $(STATIC_LIBS) -lstdc++
