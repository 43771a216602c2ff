// The json, ft and bf calls of node-redis 5 and 6, in RESP2 and in RESP3, against the port given.
// Fails by throwing.
import assert from "node:assert/strict";
import { createClient as createClient5 } from "redis";
import { createClient as createClient6 } from "redis6";

// Some replies are objects without a prototype.
const same = (got, wanted) => assert.deepEqual(JSON.parse(JSON.stringify(got)), wanted);
const vector = (...numbers) => Buffer.from(new Float32Array(numbers).buffer);

async function documents({ json }) {
  const ann = { name: "Ann", age: 41, admin: false, tags: ["a"], home: { city: "Köln" } };
  assert.equal(await json.set("ann", "$", ann), "OK");
  assert.equal(await json.set("ann", "$", {}, { NX: true }), null);
  same(await json.get("ann"), ann);
  same(await json.get("ann", { path: ["$..city", "$.age"] }),
    { "$..city": ["Köln"], "$.age": [41] });
  same(await json.type("ann", { path: "$.tags" }), ["array"]);
  same(await json.numIncrBy("ann", "$.age", 1), [42]);
  same(await json.numMultBy("ann", "$.age", 0.25), [10.5]);
  same(await json.strAppend("ann", "e", { path: "$.name" }), [4]);
  same(await json.strLen("ann", { path: "$.name" }), [4]);
  same(await json.toggle("ann", "$.admin"), [1]);
  same(await json.arrAppend("ann", "$.tags", "c", { d: 1 }), [3]);
  same(await json.arrInsert("ann", "$.tags", 1, "b"), [4]);
  same(await json.arrIndex("ann", "$.tags", "c"), [2]);
  same(await json.arrPop("ann", { path: "$.tags" }), [{ d: 1 }]);
  same(await json.arrTrim("ann", "$.tags", 1, 2), [2]);
  same(await json.arrLen("ann", { path: "$.tags" }), [2]);
  assert.equal(await json.merge("ann", "$.home", { city: null, zip: 50667 }), "OK");
  same(await json.objKeys("ann", { path: "$.home" }), [["zip"]]);
  same(await json.objLen("ann", { path: "$" }), [5]);
  same(await json.get("ann"),
    { name: "Anne", age: 10.5, admin: true, tags: ["b", "c"], home: { zip: 50667 } });
  assert.equal(await json.clear("ann", { path: "$.tags" }), 1);
  await json.mSet(["bob", "eve"].map((key) => ({ key, path: "$", value: { name: key } })));
  same(await json.mGet(["ann", "nobody", "bob", "eve"], "$.name"),
    [["Anne"], null, ["bob"], ["eve"]]);
  assert.equal(await json.del("ann", { path: "$.home" }), 1);
  assert.equal(await json.forget("ann"), 1);
  assert.equal(await json.get("ann"), null);
}

async function search({ ft, json }, raw) {
  await ft.create("items", {
    "$.name": { type: "TEXT", AS: "name" },
    "$.kind": { type: "TAG", AS: "kind" },
    "$.price": { type: "NUMERIC", AS: "price", SORTABLE: true },
    "$.at": {
      type: "VECTOR", AS: "at", ALGORITHM: "HNSW", TYPE: "FLOAT32", DIM: 2, DISTANCE_METRIC: "L2",
    },
  }, { ON: "JSON", PREFIX: "item:" });
  const item = (i) =>
    ({ name: i % 3 ? "red shoes" : "blue hat", kind: `k${i % 2}`, price: i, at: [i, 0] });
  await Promise.all(Array.from({ length: 12 }, (_, i) => json.set(`item:${i}`, "$", item(i))));
  same(await ft._list(), ["items"]);
  assert.equal(Number((await ft.info("items")).num_docs), 12);

  const hats = await ft.search("items", "hats @price:[1 +inf]",
    { SORTBY: { BY: "price", DIRECTION: "DESC" }, LIMIT: { from: 1, size: 2 }, RETURN: ["price"] });
  const nearest = await ft.search("items", "@kind:{k1}=>[KNN 2 @at $to AS far]",
    { PARAMS: { to: vector(4.5, 0) }, SORTBY: "far", RETURN: ["far"], DIALECT: 2 });
  const whole = await ft.search("items", "@price:[7 7]");
  const sums = await ft.aggregate("items", "*", { STEPS: [
    { type: "GROUPBY", properties: "@kind",
      REDUCE: { type: "SUM", property: "@price", AS: "sum" } },
    { type: "SORTBY", BY: "@kind" },
  ] });
  const found = (reply) => raw
    ? [reply.total_results, reply.results.map((one) => [one.id, one.extra_attributes])]
    : [reply.total, reply.documents.map((one) => [one.id, one.value])];
  same(found(hats), [3, [["item:6", { price: "6" }], ["item:3", { price: "3" }]]]);
  same(found(nearest), [2, [["item:5", { far: "0.25" }], ["item:3", { far: "2.25" }]]]);
  same(found(whole), [1, [["item:7", raw ? { $: JSON.stringify(item(7)) } : item(7)]]]);
  same(sums.results.map((row) => (raw ? row.extra_attributes : row)),
    [{ kind: "k0", sum: "30" }, { kind: "k1", sum: "36" }]);
  assert.equal(await ft.dropIndex("items", { DD: true }), "OK");
  assert.equal(await json.get("item:7"), null);
}

async function bloom({ bf }) {
  assert.equal(await bf.reserve("seen", 0.001, 1000, { EXPANSION: 4 }), "OK");
  same([await bf.add("seen", "a"), await bf.add("seen", "a")], [true, false]);
  same(await bf.mAdd("seen", ["a", "b"]), [false, true]);
  same(await bf.insert("seen", ["c"], { NOCREATE: true }), [true]);
  assert.equal(await bf.exists("seen", "c"), true);
  same(await bf.mExists("seen", ["b", "z"]), [true, false]);
  assert.equal(await bf.card("seen"), 3);
  const info = await bf.info("seen");
  same([info.Capacity, info["Number of items inserted"], info["Expansion rate"]], [1000, 3, 4]);
}

for (const createClient of [createClient5, createClient6]) {
  for (const RESP of [2, 3]) {
    // In RESP3, version 5 hands the replies of searches on as they come, and only on request.
    const raw = createClient === createClient5 && RESP === 3;
    const url = `redis://127.0.0.1:${process.argv[2]}`;
    const client = await createClient({ url, RESP, unstableResp3: raw }).connect();
    await documents(client);
    await search(client, raw);
    await bloom(client);
    await client.del(["bob", "eve", "seen"]);
    await client.close();
  }
}
console.log("node_redis_documents.mjs: ok");
