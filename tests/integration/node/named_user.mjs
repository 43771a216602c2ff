// A client library logs in as the user "app", which may touch only keys and channels "app:*", and
// otherwise keeps its defaults. Usage: named_user.mjs PORT LIBRARY. Fails by throwing.
import assert from "node:assert/strict";
import { once } from "node:events";

const [host, port] = ["127.0.0.1", Number(process.argv[2])];
const [username, password] = ["app", "secret"];
const url = `redis://${username}:${password}@${host}:${port}`;
const keys = ["app:a", "app:b", "app:c"];

// The libraries would connect again and hide the error.
function fail(error) {
  throw error;
}

async function nodeRedis() {
  const { createClient } = await import("redis6");
  const client = await createClient({ url }).on("error", fail).connect();
  assert.equal(await client.aclWhoAmI(), username);
  assert.match(await client.sendCommand(["CLIENT", "INFO"]).then(String), / resp=3\b/);
  await client.mSet(keys.map((key) => [key, key]));
  assert.deepEqual(await client.mGet(keys), keys);
  await assert.rejects(client.get("other"), /NOPERM/);
  await client.hSet("app:hash", { f: "v" });
  assert.deepEqual({ ...(await client.hGetAll("app:hash")) }, { f: "v" });
  assert.deepEqual(await client.multi().set("app:n", "1").incr("app:n").exec(), ["OK", 2]);
  await client.rPush("app:list", "job");
  assert.equal((await client.blPop("app:list", 10)).element, "job");
  const listener = await client.duplicate().on("error", fail).connect();
  let hear;
  const heard = new Promise((resolve) => (hear = resolve));
  await listener.subscribe("app:news", hear);
  await client.publish("app:news", "hello");
  assert.equal(await heard, "hello");
  await Promise.all([listener.close(), client.close()]);
}

async function ioredis() {
  const { Redis } = await import("ioredis6");
  const client = new Redis(url).on("error", fail);
  assert.equal(await client.acl("WHOAMI"), username);
  assert.match(await client.client("INFO"), / resp=3\b/);
  await client.mset(keys.flatMap((key) => [key, key]));
  assert.deepEqual(await client.mget(keys), keys);
  await assert.rejects(client.get("other"), /NOPERM/);
  await client.hset("app:hash", { f: "v" });
  assert.deepEqual({ ...(await client.hgetall("app:hash")) }, { f: "v" });
  const replies = await client.multi().set("app:n", 1).incr("app:n").exec();
  assert.deepEqual(replies, [[null, "OK"], [null, 2]]);
  await client.rpush("app:list", "job");
  assert.deepEqual(await client.blpop("app:list", 10), ["app:list", "job"]);
  const listener = client.duplicate().on("error", fail);
  await listener.subscribe("app:news");
  const heard = once(listener, "message");
  await client.publish("app:news", "hello");
  assert.deepEqual(await heard, ["app:news", "hello"]);
  await Promise.all([listener.quit(), client.quit()]);
}

async function glide() {
  const { Batch, GlideClient } = await import("@valkey/valkey-glide");
  // The default timeouts, 250 ms for a request, are too short for a busy test machine.
  const client = await GlideClient.createClient({
    addresses: [{ host, port }],
    credentials: { username, password },
    requestTimeout: 30000,
    advancedConfiguration: { connectionTimeout: 30000 },
  });
  assert.equal(await client.customCommand(["ACL", "WHOAMI"]), username);
  assert.match(await client.customCommand(["CLIENT", "INFO"]), / resp=3\b/);
  await client.mset(Object.fromEntries(keys.map((key) => [key, key])));
  assert.deepEqual(await client.mget(keys), keys);
  await assert.rejects(client.get("other"), /NOPERM|no permissions/i);
  await client.hset("app:hash", { f: "v" });
  assert.deepEqual(await client.hgetall("app:hash"), [{ field: "f", value: "v" }]);
  const transaction = new Batch(true).set("app:n", "1").incr("app:n");
  assert.deepEqual(await client.exec(transaction, true), ["OK", 2]);
  await client.rpush("app:list", ["job"]);
  assert.deepEqual(await client.blpop(["app:list"], 10), ["app:list", "job"]);
  client.close();
}

await { "node-redis": nodeRedis, ioredis, glide }[process.argv[3]]();
console.log("named_user.mjs: ok");
