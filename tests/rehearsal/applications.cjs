// The team's applications: a job queue (BullMQ), sessions over short connections (connect-redis
// with node-redis), a cache (ioredis) and orders (node-redis). They connect as docs/CLIENTS.md
// advises, to the servers in APPLICATIONS_USE, and note each acknowledged write in a ledger outside
// of those servers. At gateways, all but the sessions follow the events of the Sentinel ports.
//
//   work           runs them until SIGTERM
//   count          fails unless the servers have every write in the ledger
//   rewind MOMENT  fails if they have a write that began after the moment, and forgets such writes
//   unfinished     fails if a job in the ledger is not done yet
const { appendFileSync, readFileSync, writeFileSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const library = require("node:module").createRequire(`${__dirname}/../integration/node/`);
const { Queue, Worker } = library("bullmq");
const { RedisStore } = library("./session_store.mjs");
const Redis = library("ioredis");
const { createClient, createCluster, createSentinel } = library("redis");

const PAUSE_MS = 200; // between the writes of one application
const SOCKET_TIMEOUT_MS = 15000;
const SENTINEL_PORT = 26379;
const READ_ATTEMPTS = 5;
// A backup measures the servers' clocks by round trips, which are slow on a busy machine.
const CLOCK_ERROR_MS = 250;

// --- connections ---

const [topology, ...addresses] = process.env.APPLICATIONS_USE.split(" ");
const nodes = addresses.map((each) => each.split(":")).map(([host, port]) => ({ host, port: +port }));
const tls = topology === "gateways" ? { ca: readFileSync(process.env.HOLDFAST_CACERT) } : undefined;
const sentinels = () => nodes.map(({ host }) => ({ host, port: SENTINEL_PORT }));

function login(username) {
  if (topology !== "gateways") return { password: process.env.REDISCLI_AUTH };
  return { username, password: `password-of-${username}` };
}

function noteError(application, error) {
  appendFileSync("errors.log", `${application}: ${String(error).split("\n")[0].slice(0, 120)}\n`);
}

function watched(application, emitter) {
  return emitter.on("error", (error) => noteError(application, error));
}

function ioredis(user, more) {
  const options = { ...login(user), tls, socketTimeout: SOCKET_TIMEOUT_MS, ...more };
  if (topology === "server") return new Redis({ ...nodes[0], ...options });
  if (topology === "cluster") return new Redis.Cluster(nodes, { redisOptions: options });
  const client = new Redis({
    ...options,
    name: "mymaster",
    sentinels: sentinels(),
    failoverDetector: true,
    // The detector makes the timeout needless. In ioredis 5 its timer outlives a connection that
    // closes while a command waits, and then breaks the next connection.
    socketTimeout: undefined,
    sentinelUsername: options.username,
    sentinelPassword: options.password,
    sentinelTLS: tls,
    enableTLSForSentinelMode: Boolean(tls),
  });
  // ioredis 5 closes for good if it hears of a new master while it is looking for one.
  return client.on("end", () => client.connect().catch(() => {}));
}

function nodeRedis(user, { isShort = false } = {}) {
  const socket = { socketTimeout: SOCKET_TIMEOUT_MS, reconnectStrategy: false, tls: Boolean(tls), ...tls };
  const options = { ...login(user), socket };
  if (topology === "cluster") {
    return createCluster({ rootNodes: nodes.map((node) => ({ socket: node })), defaults: options });
  }
  // Short connections go to any gateway, as they would by a name with several addresses.
  if (topology === "server" || (topology === "gateways" && isShort)) {
    const node = nodes[Math.floor(Math.random() * nodes.length)];
    return createClient({ ...options, socket: { ...socket, ...node } });
  }
  return createSentinel({
    name: "mymaster",
    sentinelRootNodes: sentinels(),
    nodeClientOptions: options,
    // Without pings, the subscription to a Sentinel that has nothing to tell would time out.
    sentinelClientOptions: { ...options, pingInterval: SOCKET_TIMEOUT_MS / 5 },
  });
}

// --- the applications ---

// The ID of a write is the time at which it began.
const textOf = (id) => `${id} `.repeat(70);
const jobName = (id) => `job-${id}`;

const connection = watched("jobs", ioredis("jobs", { maxRetriesPerRequest: null }));
const queue = watched("jobs", new Queue("{mail}", { connection }));
const cache = watched("cache", ioredis("cache"));
// createSentinel emits an error when one Sentinel does not answer, and then asks the next. On a
// busy machine, one that stops can be gone before it has answered. That is no error of an order.
const orders = watched("client of orders", nodeRedis("orders")).connect();

async function withSessions(use) {
  const client = nodeRedis("sessions", { isShort: true });
  client.on("error", () => {}); // The request fails with it too.
  try {
    return await use(new RedisStore({ client: await client.connect() }));
  } finally {
    if (client.isOpen) await client.destroy();
  }
}

const writers = {
  jobs: (id) => queue.add("mail", { id }, { jobId: jobName(id) }),
  sessions: (id) => withSessions((store) => store.set(id, { cookie: {}, cart: textOf(id) })),
  cache: async (id) => (await cache.get(`page:${id}`)) ?? cache.setex(`page:${id}`, 3600, textOf(id)),
  orders: async (id) => (await orders).set(`order:${id}`, textOf(id)),
};

// Each reader gives those of the IDs whose writes the servers have.
const readers = {
  jobs: (ids) => where(ids, async (id) => (await queue.getJob(jobName(id)))?.data.id === id),
  results: (ids) => where(ids, async (id) => (await queue.getJob(jobName(id)))?.returnvalue === id),
  sessions: (ids) =>
    withSessions((store) => where(ids, async (id) => (await store.get(id))?.cart === textOf(id))),
  cache: (ids) => where(ids, async (id) => (await cache.get(`page:${id}`)) === textOf(id)),
  orders: (ids) => where(ids, async (id) => (await (await orders).get(`order:${id}`)) === textOf(id)),
};

// On a busy machine a read can time out. It is repeated after an error, but never after an answer.
async function read(kind, ids) {
  for (let attempt = 1; attempt < READ_ATTEMPTS; attempt++) {
    try {
      return await readers[kind](ids);
    } catch (error) {
      noteError(`reading ${kind}`, error);
      await sleep(PAUSE_MS * attempt);
    }
  }
  return readers[kind](ids);
}

async function where(ids, test) {
  const answers = await Promise.all(ids.map(test));
  return ids.filter((_, index) => answers[index]);
}

// --- the ledger ---

const fileOf = (kind) => `ledger/${kind}.log`;
const lineOf = (entry) => `${JSON.stringify(entry)}\n`;
const entriesOf = (kind) =>
  readFileSync(fileOf(kind), "utf8").split("\n").slice(0, -1).map(JSON.parse);
const idsOf = (kind) => entriesOf(kind).map((entry) => entry.id);

function acknowledge(kind, id) {
  appendFileSync(fileOf(kind), lineOf({ id, acknowledged: Date.now() }));
}

async function missing(kind, ids) {
  const found = new Set(await read(kind, ids));
  return ids.filter((id) => !found.has(id));
}

// It is a failure too if there was nothing to check.
function report(kind, checked, what, wrong, how) {
  console.log(`${kind}: ${checked.length} ${what}, ${wrong.length} ${how}`, ...wrong.slice(0, 5));
  if (checked.length === 0 || wrong.length > 0) process.exitCode = 1;
}

async function keepWriting(kind) {
  for (;;) {
    const id = Date.now();
    await writers[kind](id).then(() => acknowledge(kind, id), (error) => noteError(kind, error));
    await sleep(PAUSE_MS);
  }
}

const commands = {
  async work() {
    const worker = watched("jobs", new Worker(queue.name, async (job) => job.data.id, { connection }));
    worker.on("completed", (job) => acknowledge("results", job.data.id));
    await Promise.all(Object.keys(writers).map(keepWriting));
  },

  async count() {
    for (const kind in readers) {
      const ids = idsOf(kind);
      report(kind, ids, "acknowledged", await missing(kind, ids), "lost");
    }
  },

  // A write that was under way at the moment may be there or not.
  async rewind(text) {
    const moment = Date.parse(text);
    for (const kind in readers) {
      const later = idsOf(kind).filter((id) => id > moment + CLOCK_ERROR_MS);
      report(kind, later, "written after the moment", await read(kind, later), "still there");
      const earlier = entriesOf(kind).filter((entry) => entry.acknowledged < moment - CLOCK_ERROR_MS);
      writeFileSync(fileOf(kind), earlier.map(lineOf).join(""));
    }
  },

  async unfinished() {
    const ids = idsOf("jobs");
    report("jobs", ids, "acknowledged", await missing("results", ids), "not done");
  },
};

commands[process.argv[2]](process.argv[3]).then(() => process.exit());
