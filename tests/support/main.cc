// The one main of all unit tests; the tests register themselves. The log is off.
#define DOCTEST_CONFIG_IMPLEMENT
#include <doctest/doctest.h>

#include <cstdio>
#include <string>

#include "base/log.h"
#include "base/slabs.h"

namespace {

bool nothing_ran = false;

// Ends the output with the counts, as all runners of this project do. Tests that a filter leaves
// out are not counted, and a filter that leaves out every test is a mistake.
class CountingReporter : public doctest::ConsoleReporter {
 public:
  using ConsoleReporter::ConsoleReporter;

  // The test before may have switched the log on.
  void test_case_start(const doctest::TestCaseData& test) override {
    holdfast::set_log_level(holdfast::LogLevel::kOff);
    ConsoleReporter::test_case_start(test);
    ++ran_;
  }

  void test_run_end(const doctest::TestRunStats& stats) override {
    const unsigned failed = stats.numTestCasesFailed;
    nothing_ran = ran_ == 0;
    if (nothing_ran) s << "no test has such a name; --list-test-cases lists them\n";
    s << ran_ - failed << " passed, " << failed << " failed, 0 skipped\n";
  }

 private:
  unsigned ran_ = 0;  // doctest's own count includes the tests before --first and behind --last
};
REGISTER_REPORTER("counting", 0, CountingReporter);

}  // namespace

int main(int argc, char** argv) {
  doctest::Context context;
  context.setOption("reporters", "counting");
  context.applyCommandLine(argc, argv);
  const int status = context.run();
  // LeakSanitizer does not know the blocks of slabs.
  if (const uint64_t leaked = holdfast::slabs::usage().blocks; status == 0 && leaked != 0) {
    std::printf("ERROR: %s bytes of slabs have leaked\n", std::to_string(leaked).c_str());
    return 1;
  }
  return nothing_ran ? 1 : status;
}
