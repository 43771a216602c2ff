// ioredis reads at the replicas of a cluster in which each of three nodes is also a primary.
import assert from "node:assert/strict";
import Redis from "ioredis";

const seeds = [{ host: "127.0.0.1", port: Number(process.argv[2]) }];
const cluster = new Redis.Cluster(seeds, { lazyConnect: true, scaleReads: "slave" });
await cluster.connect();
for (let i = 0; i < 100; i++) {
  await cluster.set(`key:${i}`, i);
  assert.equal(await cluster.get(`key:${i}`), String(i));
}
const found = await Promise.all(cluster.nodes("master").map((node) => node.keys("*")));
assert.equal(found.flat().length, 100);
cluster.disconnect();
console.log("ioredis_replicas.mjs: ok");
