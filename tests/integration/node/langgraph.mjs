// LangGraph's two checkpointers and its store, against the port given. Fails by throwing.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { Annotation, Command, START, StateGraph, interrupt } from "@langchain/langgraph";
import { RedisSaver } from "@langchain/langgraph-checkpoint-redis";
import { ShallowRedisSaver } from "@langchain/langgraph-checkpoint-redis/shallow";
import { RedisStore } from "@langchain/langgraph-checkpoint-redis/store";
import { createClient } from "redis";
import { WordCounts } from "./words.mjs";

// The library only logs it when it cannot create an index or set an expiry.
console.error = console.warn = (...words) => assert.fail(words.join(" "));

const url = `redis://127.0.0.1:${process.argv[2]}`;
const client = await createClient({ url }).connect();
const DRAFT = 'a "draft"\n\u0000 für 🐈';
const State = Annotation.Root({
  notes: Annotation({ reducer: (all, more) => all.concat(more), default: () => [] }),
});
const graphWith = (checkpointer) =>
  new StateGraph(State)
    .addNode("write", () => ({ notes: [DRAFT] }))
    .addNode("review", () => ({ notes: [interrupt("send it?")] }))
    .addNode("send", () => ({ notes: ["sent"] }))
    .addEdge(START, "write")
    .addEdge("write", "review")
    .addEdge("review", "send")
    .compile({ checkpointer });
const stepsOf = async (checkpoints) => {
  const steps = [];
  for await (const one of checkpoints) steps.push(one.metadata.step);
  return steps.sort((a, b) => a - b);
};

// Stops a graph for a person's answer, and resumes it over another connection.
async function pauseAndResume(Saver, thread_id) {
  const config = { configurable: { thread_id }, durability: "sync" };
  const first = await Saver.fromUrl(url);
  const paused = await graphWith(first).invoke({ notes: ["start"] }, config);
  assert.equal(paused.__interrupt__[0].value, "send it?");
  await first.end();

  const saver = await Saver.fromUrl(url, { defaultTTL: 10, refreshOnRead: true });
  const graph = graphWith(saver);
  const state = await graph.getState(config);
  assert.deepEqual([state.values.notes, state.next], [["start", DRAFT], ["review"]]);
  assert.equal(state.tasks[0].interrupts[0].value, "send it?");
  const done = await graph.invoke(new Command({ resume: "yes" }), config);
  assert.deepEqual(done.notes, ["start", DRAFT, "yes", "sent"]);
  const newest = (await client.keys(`checkpoint:${thread_id}:*`)).sort().at(-1);
  assert.ok((await client.ttl(newest)) > 500);
  return { saver, graph, config };
}

async function deleteThread({ saver, config }) {
  await saver.deleteThread(config.configurable.thread_id);
  assert.equal(await saver.getTuple(config), undefined);
  assert.deepEqual(await stepsOf(saver.list(config)), []);
  await saver.end();
}

// The two checkpointers give their indexes the same names, so an application uses only one.
async function dropIndexes() {
  for (const index of await client.ft._list()) await client.ft.dropIndex(index, { DD: true });
}

{
  const thread = await pauseAndResume(RedisSaver, randomUUID());
  const other = await pauseAndResume(RedisSaver, "ann@example.com");
  const { saver, graph, config } = thread;
  assert.deepEqual(await stepsOf(graph.getStateHistory(config)), [-1, 0, 1, 2, 3]);
  assert.deepEqual(await stepsOf(saver.list(config, { filter: { source: "input" } })), [-1]);
  assert.deepEqual(await stepsOf(saver.list({}, { filter: { step: 2 } })), [2, 2]);
  assert.equal((await stepsOf(saver.list(config, { limit: 2 }))).length, 2);

  const { value: earlier } = await saver.list(config, { filter: { step: 2 } }).next();
  assert.deepEqual(await stepsOf(saver.list(config, { before: earlier.config })), [-1, 0, 1]);
  const fork = await graph.updateState(earlier.config, { notes: ["edited"] });
  assert.deepEqual((await graph.invoke(null, fork)).notes.slice(2), ["yes", "edited", "sent"]);
  await deleteThread(thread);
  assert.equal((await stepsOf(other.saver.list(other.config))).length, 5);
  await deleteThread(other);
  await dropIndexes();
}

// The library's putWrites() reads the checkpoint and writes it back, so with any server it can undo
// a put() that runs beside it.
class OrderlySaver extends ShallowRedisSaver {
  static async fromUrl(...given) {
    return Object.setPrototypeOf(await super.fromUrl(...given), this.prototype);
  }
  put(...given) {
    return (this.last = Promise.resolve(this.last).then(() => super.put(...given)));
  }
  putWrites(...given) {
    return (this.last = Promise.resolve(this.last).then(() => super.putWrites(...given)));
  }
}

{
  const thread = await pauseAndResume(OrderlySaver, randomUUID());
  assert.deepEqual(await stepsOf(thread.graph.getStateHistory(thread.config)), [3]);
  assert.deepEqual(await stepsOf(thread.saver.list({}, { filter: { source: "loop" } })), [3]);
  await deleteThread(thread);
  await dropIndexes();
}

{
  const embed = new WordCounts();
  const store = await RedisStore.fromConnString(url, { index: { dims: embed.dimensions, embed } });
  const keysOf = (items) => items.map((item) => item.key);
  const ann = ["memories", "user-17"], bob = ["memories", randomUUID()];
  await store.put(ann, "pet-1", { text: "has a cat", stars: 1 });
  await store.put(ann, "pet-2", { text: "has a dog, and the dog chases the cat", stars: 5 });
  await store.put(bob, "pet:3", { text: "keeps fish", stars: 3 });
  await store.put(["settings"], "theme", { dark: true }, { ttl: 10 });
  await store.put(ann, "pet-1", { text: "has a black cat", stars: 2 });
  assert.deepEqual((await store.get(ann, "pet-1")).value, { text: "has a black cat", stars: 2 });
  assert.deepEqual((await store.get(bob, "pet:3")).namespace, bob);
  assert.equal(await store.get(bob, "pet-1"), null);
  assert.deepEqual(keysOf(await store.search(ann)), ["pet-2", "pet-1"]);
  const liked = await store.search(["memories"], { filter: { stars: { $gte: 3 } } });
  assert.deepEqual(keysOf(liked), ["pet:3", "pet-2"]);

  const near = await store.search(["memories"], { query: "dog", limit: 1 });
  assert.deepEqual(keysOf(near), ["pet-2"]);
  assert.ok(Math.abs(near[0].score - (1 + 2 / Math.sqrt(5)) / 2) < 1e-5, near[0].score);
  assert.deepEqual(await store.listNamespaces({ maxDepth: 1 }), [["memories"], ["settings"]]);
  await store.delete(ann, "pet-2");
  assert.equal(await store.get(ann, "pet-2"), null);
  const figures = await store.getStatistics();
  assert.deepEqual([figures.totalDocuments, figures.vectorDocuments], [3, 2]);
  assert.equal(Number(figures.indexInfo.numDocs), 3);

  const recall = async (_, config) => {
    const { value } = await config.store.get(bob, "pet:3");
    return { notes: [value.text] };
  };
  const graph = new StateGraph(State).addNode("recall", recall).addEdge(START, "recall");
  assert.deepEqual((await graph.compile({ store }).invoke({ notes: [] })).notes, ["keeps fish"]);
  await store.close();
}

await client.close();
console.log("langgraph.mjs: ok");
