# The compiler, its options and the libraries, for each flavor and processor.
#
# Object files go to build/<flavor>/, and with ARCH=amd64 or ARCH=arm64 on the other processor to build/<arch>/<flavor>/.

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
