// A backlog of BullMQ jobs. Usage: bullmq_backlog.mjs PORT add|work JOBS BYTES. "add" enqueues the
// jobs, and "work" runs a worker until each has run once. Fails by throwing.
import assert from "node:assert/strict";
import { createHash, randomBytes } from "node:crypto";
import { Queue, Worker } from "bullmq";

const connection = { port: Number(process.argv[2]), maxRetriesPerRequest: null };
const [jobs, bytes] = process.argv.slice(4).map(Number);
const queue = new Queue("backlog", { connection, defaultJobOptions: { removeOnComplete: true } });
const numbers = Array.from({ length: jobs }, (_, n) => n);
const digest = (text) => createHash("sha1").update(text).digest("hex");

if (process.argv[3] === "add") {
  for (let from = 0; from < jobs; from += 50) {
    const some = numbers.slice(from, from + 50).map((n) => {
      const text = randomBytes(bytes / 2).toString("hex");
      return { name: "check", data: { n, text, digest: digest(text) } };
    });
    await queue.addBulk(some);
  }
  assert.equal(await queue.getWaitingCount(), jobs);
} else {
  const ran = [];
  const check = async ({ data }) => {
    assert.equal(digest(data.text), data.digest);
    ran.push(data.n);
  };
  const worker = new Worker("backlog", check, { connection, concurrency: 50 });
  await new Promise((resolve, reject) => {
    let completed = 0;
    worker.on("completed", () => ++completed === jobs && resolve());
    worker.on("failed", (_, error) => reject(error)).on("error", reject);
  });
  await worker.close();
  assert.deepEqual(ran.sort((a, b) => a - b), numbers);
  assert.equal(await queue.getJobCountByTypes("wait", "active", "failed"), 0);
}
await queue.close();
console.log("bullmq_backlog.mjs: ok");
