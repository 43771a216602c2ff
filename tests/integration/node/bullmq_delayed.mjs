// Delayed BullMQ jobs that fall due at once, and the scripts that empty a queue.
// Usage: bullmq_delayed.mjs PORT JOBS. Fails by throwing.
import assert from "node:assert/strict";
import { Queue, Worker } from "bullmq";

const connection = { port: Number(process.argv[2]), maxRetriesPerRequest: null };
const numbers = Array.from({ length: Number(process.argv[3]) }, (_, n) => n);
const queue = new Queue("delayed", { connection });
const addAll = (delay) => queue.addBulk(numbers.map((n) => ({ name: "job", data: n, opts: { delay } })));

await addAll(1);
const ran = [];
const worker = new Worker("delayed", async ({ data }) => void ran.push(data), { connection, concurrency: 50 });
await new Promise((resolve, reject) => {
  let completed = 0;
  worker.on("completed", () => ++completed === numbers.length && resolve());
  worker.on("failed", (_, error) => reject(error)).on("error", reject);
});
await worker.close();
assert.deepEqual(ran.sort((a, b) => a - b), numbers);

assert.equal((await queue.clean(0, 0, "completed")).length, numbers.length);
await addAll(3_600_000);
await queue.drain(true);
assert.equal(await queue.getJobCountByTypes("delayed", "completed"), 0);
await addAll(0);
await queue.obliterate();
await queue.close();
console.log("bullmq_delayed.mjs: ok");
