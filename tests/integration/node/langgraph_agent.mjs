// An agent whose server is killed again and again. Each line of its input has a verb and a port:
//
//   run PORT      resumes the graph, prints "running" after a few steps, and "interrupted" when
//                 its connection breaks
//   check PORT    prints "kept" if the server has the last checkpoint that it acknowledged
//   finish PORT   lets the graph end, and prints the number of its steps
//
// Fails by throwing.
import assert from "node:assert/strict";
import { createInterface } from "node:readline";
import { Annotation, END, START, StateGraph } from "@langchain/langgraph";
import { RedisSaver } from "@langchain/langgraph-checkpoint-redis";
import { createClient } from "redis4";

const config = { configurable: { thread_id: "agent" }, durability: "sync", recursionLimit: 1e9 };
const State = Annotation.Root({
  done: Annotation(),
  sum: Annotation({ reducer: (sum, more) => sum + more, default: () => 0 }),
});
let acknowledged = null;  // the last such checkpoint: its id, its step, and `done` in it

class WatchedSaver extends RedisSaver {
  async put(config, checkpoint, metadata, versions) {
    const saved = await super.put(config, checkpoint, metadata, versions);
    const done = checkpoint.channel_values.done ?? 0;
    acknowledged = { id: checkpoint.id, step: metadata.step, done };
    return saved;
  }
}

// A step that was lost, or counted twice, shows in the sum.
const checkSum = ({ done, sum }) => assert.equal(sum, (done * (done + 1)) / 2);

async function check(saver) {
  const found = [];
  for await (const one of saver.list(config, { filter: { step: acknowledged.step } })) {
    found.push(one.checkpoint.id);
  }
  assert.deepEqual(found, [acknowledged.id], "the index has the checkpoint");
  const { checkpoint } = await saver.getTuple(config);
  assert.ok(checkpoint.id >= acknowledged.id, "the newest checkpoint is older");
  checkSum(checkpoint.channel_values);
}

function resume(checkpointer, ends) {
  const before = acknowledged?.done ?? 0;
  let steps = 0;
  function work({ done, sum }) {
    // The step that was under way may have been saved without an acknowledgment.
    if (steps === 0) assert.ok([before, before + 1].includes(done), `${done} after ${before}`);
    checkSum({ done, sum });
    if (++steps === 3 && !ends) console.log("running");
    return { done: done + 1, sum: done + 1 };
  }
  return new StateGraph(State)
    .addNode("work", work)
    .addEdge(START, "work")
    .addConditionalEdges("work", () => (ends && steps >= 3 ? END : "work"))
    .compile({ checkpointer })
    .invoke(acknowledged ? null : { done: 0 }, config);
}

for await (const line of createInterface({ input: process.stdin })) {
  const [verb, port] = line.split(" ");
  const client = createClient({ socket: { host: "127.0.0.1", port, reconnectStrategy: false } });
  let broken = false;
  client.on("error", () => (broken = true));
  // The library only logs it when it cannot create an index.
  console.error = (...words) => assert.ok(broken, words.join(" "));
  const saver = new WatchedSaver(await client.connect());
  if (verb === "run") {
    await assert.rejects(resume(saver, false), (error) => {
      if (!broken || error instanceof assert.AssertionError) throw error;
      return true;
    });
    console.log("interrupted");
    continue;
  }
  if (verb === "check") {
    await check(saver);
    console.log("kept");
  } else {
    const state = await resume(saver, true);
    checkSum(state);
    const { total } = await client.ft.search("checkpoints", "@thread_id:{agent} @step:[1 +inf]");
    assert.equal(total, state.done, "one checkpoint for each step");
    console.log(state.done);
  }
  await saver.end();
}
