# A cache that keeps its data only in memory: everything is lost when the process ends.
# The benchmarks use it for comparisons with other in-memory servers.
mode: standalone

resp:
  bind: [127.0.0.1]
  port: 6380

engine:
  type: mem

durability: none  # required with engine.type mem

memory:
  limit: 0  # such as 1gb or 70%; above it, writes fail with OOM; 0: until memory is used up
