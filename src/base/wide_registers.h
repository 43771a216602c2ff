// The vector registers of 32 bytes, which not all x86-64 processors have.
#pragma once

namespace holdfast {

#ifdef __x86_64__
template <typename Work>
[[gnu::target("avx2"), gnu::flatten]] auto run_with_avx2(const Work& work) {
  return work();
}
#endif

// Calls work(), as it is compiled for the widest registers that this processor has.
template <typename Work>
auto with_wide_registers(const Work& work) {
#ifdef __x86_64__
  if (__builtin_cpu_supports("avx2")) return run_with_avx2(work);
#endif
  return work();
}

// ISA-L 2.30 returns from its AVX-512 routines without clearing the upper parts of the vector
// registers. Until someone does, recent Intel processors pay for each switch between SSE and AVX
// code, which was a quarter of the time of a pipelined SET. So every call of ISA-L ends with this.
inline void clear_wide_registers() {
#ifdef __x86_64__
  if (__builtin_cpu_supports("avx")) asm volatile("vzeroupper" ::: "memory");
#endif
}

}  // namespace holdfast
