// ISA-L 2.30 returns from its AVX-512 routines without clearing the upper parts of the vector
// registers. Until someone does, recent Intel processors pay for each switch between SSE and AVX
// code, which was a quarter of the time of a pipelined SET. So every call of ISA-L ends with this.
#pragma once

namespace holdfast {

inline void clear_wide_registers() {
#ifdef __x86_64__
  if (__builtin_cpu_supports("avx")) asm volatile("vzeroupper" ::: "memory");
#endif
}

}  // namespace holdfast
