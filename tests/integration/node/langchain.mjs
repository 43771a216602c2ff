// LangChain's two vector stores, against the port given. Fails by throwing.
// With the argument "tagged", the keys of each store get a hash tag.
import assert from "node:assert/strict";
import { FluentRedisVectorStore, Geo, Num, RedisVectorStore, Tag, Text } from "@langchain/redis";
import { createClient } from "redis4";
import { WordCounts } from "./words.mjs";

const redisClient = await createClient({ url: `redis://127.0.0.1:${process.argv[2]}` }).connect();
const keyPrefixOf = (name) => (process.argv[3] === "tagged" ? `doc:{${name}}:` : undefined);
const pet = (pageContent, kind, legs, note, place) => ({
  pageContent,
  metadata: { kind, legs, note, place },
});
const PETS = [
  pet("a cat", "house-pet", 4, "sleeping all day", [13.4, 52.5]),
  pet("a cat, a cat and a dog", "house-pet", 12, "very noisy at night", [13.5, 52.5]),
  pet("a dog and a cat", "farm", 8, "sleeps outside", [2.35, 48.85]),
  pet("a fish", "tank", 0, "quiet", [-0.1, 51.5]),
];
const numbersOf = (found) =>
  found.map((one) => PETS.findIndex((p) => p.pageContent === (one[0] ?? one).pageContent));

{
  const store = await RedisVectorStore.fromDocuments(PETS.slice(0, 2), new WordCounts(), {
    redisClient,
    indexName: "pets",
    keyPrefix: keyPrefixOf("pets"),
    customSchema: { kind: { type: "TAG" }, legs: { type: "NUMERIC", SORTABLE: true } },
  });
  await store.addDocuments(PETS.slice(2));  // It numbers the keys by FT.INFO's count.
  const scored = await store.similaritySearchWithScore("cat", 4);
  assert.deepEqual(numbersOf(scored), [0, 1, 2, 3]);
  assert.deepEqual(scored[1][0].metadata, PETS[1].metadata);
  [0, 1 - 2 / Math.sqrt(5), 1 - Math.SQRT1_2, 1].forEach((distance, i) =>
    assert.ok(Math.abs(scored[i][1] - distance) < 1e-5, `${scored[i][1]} for ${distance}`));
  assert.deepEqual(numbersOf(await store.similaritySearch("cat", 4, ["noisy", "all"])), [0, 1]);
  assert.deepEqual(numbersOf(await store.asRetriever(1).invoke("fish")), [3]);
  const where = async (filter) =>
    numbersOf(await store.similaritySearchVectorWithScoreAndMetadata([1, 0, 0, 0], 4, filter));
  assert.deepEqual(await where({ kind: "house-pet" }), [0, 1]);
  assert.deepEqual(await where({ legs: { min: 5 } }), [1, 2]);
  await store.delete({ ids: ["0"] });
  assert.deepEqual(numbersOf(await store.similaritySearch("cat", 1)), [1]);
  await store.delete({ deleteAll: true });
  assert.equal(await store.checkIndexExists(), false);
  assert.deepEqual(await redisClient.keys("doc:*"), []);
}

{
  const store = await FluentRedisVectorStore.fromDocuments(PETS, new WordCounts(), {
    redisClient,
    indexName: "fluent",
    keyPrefix: keyPrefixOf("fluent"),
    customSchema: [
      { name: "kind", type: "tag" },
      { name: "legs", type: "numeric" },
      { name: "note", type: "text" },
      { name: "place", type: "geo" },
    ],
  });
  const where = async (filter) => numbersOf(await store.similaritySearch("cat", 4, filter));
  assert.deepEqual(await where(Tag("kind").eq(["farm", "tank"])), [2, 3]);
  assert.deepEqual(await where(Tag("kind").ne("house-pet").and(Num("legs").gt(0))), [2]);
  assert.deepEqual(await where(Num("legs").between(4, 8).or(Tag("kind").eq("tank"))), [0, 2, 3]);
  assert.deepEqual(await where(Text("note").match("sleep")), [0, 2]);
  assert.deepEqual(await where(Text("note").eq("sleeps outside")), [2]);
  assert.deepEqual(await where(Text("note").wildcard("noi*")), [1]);
  assert.deepEqual(await where(Text("note").fuzzy("quiat")), [3]);
  assert.deepEqual(await where(Geo("place").within(13.4, 52.5, 50, "km")), [0, 1]);
  assert.equal(await store.checkIndexState(), "default");
  assert.equal(await store.dropIndex(true), true);
}

await redisClient.quit();
console.log("langchain.mjs: ok");
