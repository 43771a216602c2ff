// BullMQ with a plain client at a port that has several shards behind it: each queue has a hash tag
// of its own. Usage: bullmq_tagged.mjs PORT. Fails by throwing.
import assert from "node:assert/strict";
import { Queue, QueueEvents, Worker } from "bullmq";

const connection = { port: Number(process.argv[2]), maxRetriesPerRequest: null };

async function useQueue(name) {
  const queue = new Queue(name, { connection });
  // By default it reads from "$", and can miss a job that finishes before its first read.
  const events = new QueueEvents(name, { connection, lastEventId: "0-0" });
  const worker = new Worker(name, async (job) => 2 * job.data, { connection });
  worker.on("error", (error) => assert.fail(error));
  await events.waitUntilReady();
  for (let i = 1; i <= 3; i++) {
    const job = await queue.add("double", i, { delay: i === 3 ? 10 : 0 });
    assert.equal(await job.waitUntilFinished(events), 2 * i);
  }
  assert.equal(await queue.getCompletedCount(), 3);
  await Promise.all([worker, events, queue].map((each) => each.close()));
}

await Promise.all(["{a}", "{b}", "{c}", "{d}"].map(useQueue)); // one in each quarter of the slots
console.log("bullmq_tagged.mjs: ok");
