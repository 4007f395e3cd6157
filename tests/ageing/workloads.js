// The workloads of the test of ageing. To add one, add an object to WORKLOADS, with some of these functions:
//
//   begin(store)   runs once: creates the lasting data, and fills the bounded caches that `week` would fill only slowly
//   week(store)    runs each week, beside the other workloads
//   end(store)     runs once: checks that the workload had its effect
//
// Invariant: a week deletes what it creates, or lets it expire, so the live data stays constant.
"use strict";

const assert = require("node:assert");
const { once } = require("node:events");
const { createConnection } = require("node:net");
const { HOST, until } = require("../bench/queues/servers");
const { TOKEN, connect, newName, newestAccess, withClient } = require("./clients");

const CONNECTIONS_AT_ONCE = 5;
const PAGE = "p".repeat(64 * 1024);
const PAGES = 8;
// These writes fill one segment.
const PAGES_A_WEEK = 128;
const PROFILES = 4096;
const LOST_JOBS = 20;

const numbers = (count) => Array.from({ length: count }, (_, number) => number);
let visits = 0;

// Calls `use` so many times, each time with a new connection to the next server.
async function visit(store, times, use, options) {
  let left = times;
  const visitInTurn = async () => {
    while (left-- > 0) await withClient(store.ports[visits++ % store.ports.length], use, options);
  };
  await Promise.all(numbers(CONNECTIONS_AT_ONCE).map(visitInTurn));
}

// Sends some bytes, and drops the connection at the first response.
async function sendAndDrop(port, text) {
  const socket = createConnection(port, HOST);
  socket.write(text);
  await once(socket, "data");
  socket.resetAndDestroy();
}

// Opens a connection to the server that is never restarted, and keeps it for the whole run.
const resident = (store) => connect(store.survivor, { retryStrategy: () => 100 });

const WORKLOADS = [];

// Overwritten pages cause the compactions. Each segment also gets a profile that outlives the rest of it.
let writtenPages = 0;
const newProfile = () => newName("profile").repeat(40);
async function writePages(client) {
  for (const _ of numbers(PAGES_A_WEEK / PAGES)) {
    writtenPages += PAGES;
    const pages = numbers(PAGES).map((number) => client.set(`page:${number}`, PAGE));
    await Promise.all([...pages, client.set(`profile:${(writtenPages / PAGES) % PROFILES}`, newProfile())]);
  }
}
WORKLOADS.push({
  async begin(store) {
    const watcher = createConnection(store.survivor, HOST).resume();
    watcher.write(`{"auth":{"token":"${TOKEN}"}}\n{"watch":{"prefix":"profile:"}}\n`);
    await visit(store, 1, async (client) => {
      await client.mset(numbers(PROFILES).flatMap((number) => [`profile:${number}`, newProfile()]));
      // These weeks fill the history of `watch`, and the Raft log up to its first purge.
      for (const _ of numbers(store.weeksToFillLogs)) await writePages(client);
    });
  },
  week: (store) => visit(store, 1, writePages),
  async end(store) {
    const metrics = await (await store.admin(store.survivor, "/metrics")).text();
    const compactions = Number(/^kvs_compaction_runs_total{result="ok"} (\d+)/m.exec(metrics)[1]);
    assert(compactions >= writtenPages / PAGES_A_WEEK / 2, `only ${compactions} compactions have run`);
  },
});

// Keys of each type in all databases, half of which are deleted and half of which expire.
const WRITES = ["set value", "hset field 1", "rpush item", "sadd member", "zadd 1 member", "xadd * field 1"].map((text) => text.split(" "));
WORKLOADS.push({
  week: (store) =>
    visit(store, 32, async (client) => {
      await client.select(visits % 16);
      const create = async ([command, ...words], remove) => {
        const key = newName("key");
        await client.call(command, key, ...words);
        await remove(key);
      };
      const removals = [(key) => client.del(key), (key) => client.pexpire(key, 200)];
      await Promise.all(WRITES.flatMap((write) => removals.map((remove) => create(write, remove))));
    }),
});

// Collections that are large enough for pages, and fields that expire.
WORKLOADS.push({
  week: (store) =>
    visit(store, 4, async (client) => {
      const [hash, scores] = [newName("hash"), newName("scores")];
      const members = numbers(300).map(() => newName("member"));
      await client.hset(hash, members.flatMap((member) => [member, 1]));
      await client.zadd(scores, members.flatMap((member, score) => [score, member]));
      await Promise.all(members.slice(0, 20).map((member) => client.zincrby(scores, 1, member)));
      await client.call("hpexpire", hash, 200, "FIELDS", members.length, ...members);
      await client.del(scores);
    }),
});

// Sessions that are long enough for pages and stay decoded, until they are overwritten, deleted or left to expire.
WORKLOADS.push({
  week: (store) =>
    visit(store, 4, async (client) => {
      const ends = [(key) => client.set(key, "short", "PX", 200), (key) => client.del(key), (key) => client.pexpire(key, 200)];
      const live = async (bytes, end) => {
        const key = newName("session");
        await client.set(key, "s".repeat(bytes), "EX", 600);
        await Promise.all([client.get(key), client.get(key), client.expire(key, 900), client.append(key, "more")]);
        await Promise.all([client.get(key), client.get(key)]);
        await end(key);
      };
      await Promise.all([2_000, 10_000, 70_000].flatMap((bytes) => ends.map((end) => live(bytes, end))));
    }),
});

// Channels and patterns, whose subscribers leave without a word.
WORKLOADS.push({
  begin: (store) => resident(store).psubscribe("channel:*"),
  week: (store) =>
    visit(store, 1, (publisher) =>
      visit(store, 40, async (subscriber) => {
        const channel = newName("channel");
        await subscriber.subscribe(channel);
        await subscriber.psubscribe(`${newName("pattern")}*`);
        await Promise.all([once(subscriber, "message"), publisher.publish(channel, "news")]);
      }),
    ),
});

// Transactions, and clients that cache what they read.
WORKLOADS.push({
  // The server drops its table of tracked keys when no client tracks.
  async begin(store) {
    const client = resident(store);
    await client.client("TRACKING", "ON", "REDIRECT", await client.client("ID"));
  },
  week: (store) =>
    visit(store, 40, async (client) => {
      const key = newName("cached");
      await client.client("TRACKING", "ON", "REDIRECT", await client.client("ID"));
      await Promise.all([client.get(key), client.watch(key)]);
      await client.multi().set(key, 1).del(key).exec();
    }),
});

// Scripts that have their arguments in their source.
const newScript = () => `redis.call('set', KEYS[1], '${newName("script")}') return redis.call('del', KEYS[1])`;
WORKLOADS.push({
  // The cache holds 5,000 scripts.
  async begin(store) {
    await withClient(store.survivor, async (client) => {
      for (const _ of numbers(50)) await Promise.all(numbers(100).map(() => client.eval(newScript(), 1, newName("key"))));
    });
  },
  week: (store) => visit(store, 20, (client) => Promise.all(numbers(5).map(() => client.eval(newScript(), 1, newName("key"))))),
});

// Consumers of a lasting stream, in groups of their own.
WORKLOADS.push({
  week: (store) =>
    visit(store, 20, async (client) => {
      const [group, consumer] = [newName("group"), newName("consumer")];
      await client.xgroup("CREATE", "events", group, "$", "MKSTREAM");
      await client.xadd("events", "MAXLEN", 100, "*", "event", newName("event"));
      await client.xreadgroup("GROUP", group, consumer, "BLOCK", 10, "STREAMS", "events", ">");
      await client.xgroup("DESTROY", "events", group);
    }),
});

// Queues whose jobs are held until the worker's next request, which waits in vain.
async function workOnNewQueue(client) {
  const queue = newName("queue");
  await client.lpush(queue, newName("job"));
  await client.brpop(queue, 0);
  await client.brpop(queue, 0.01);
}
WORKLOADS.push({
  begin: (store) => visit(store, 40, workOnNewQueue),
  week: (store) => visit(store, 40, workOnNewQueue),
});

// Workers that vanish with a job. The next ones come when these jobs have returned.
const countReturned = (store) => withClient(store.survivor, (client) => client.llen("queue:lost"));
async function loseJobs(store) {
  const jobs = numbers(LOST_JOBS).map(() => newName("job"));
  await visit(store, 1, (client) => client.multi().del("queue:lost").lpush("queue:lost", jobs).exec());
  // An orderly close would confirm the job, and a reset does not.
  for (const job of jobs.keys()) await sendAndDrop(store.ports[job % store.ports.length], "BRPOP queue:lost 0\r\n");
}
WORKLOADS.push({
  begin: loseJobs,
  async week(store) {
    const isHeld = await withClient(store.survivor, (client) => client.exists("{queue:lost}:held"));
    if (!isHeld) await loseJobs(store);
  },
  end: (store) => until("the lost jobs return", () => countReturned(store)),
});

// Health checks, which are so cheap that a small leak for each connection adds up.
WORKLOADS.push({
  async week(store) {
    const check = () => sendAndDrop(store.survivor, `HELLO 3 AUTH default ${TOKEN} SETNAME ${newName("client")}\r\n`);
    for (const _ of numbers(50)) await Promise.all(numbers(10).map(check));
  },
});

// Connections that end badly: while blocked, in a transaction, in the middle of a request, or after a mistake.
WORKLOADS.push({
  async week(store) {
    for (const port of store.ports) {
      const requests = () => [
        `BLPOP ${newName("empty")} 0\r\n`,
        `WATCH ${newName("key")}\r\nMULTI\r\nSET ${newName("key")} 1\r\n`,
        "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$100000\r\nhalf",
        "GET page:0\r\n".repeat(8),
        `${newName("command")}\r\nAUTH ${newName("token")}\r\n`,
      ];
      for (const _ of numbers(5)) await Promise.all(requests().map((text) => sendAndDrop(port, `AUTH ${TOKEN}\r\n${text}`)));
    }
  },
});

// Monitoring, with the certificate and the token of the week.
WORKLOADS.push({
  async week(store) {
    const look = (client) => Promise.all([client.info(), client.client("LIST"), client.scan(0), client.slowlog("GET")]);
    await visit(store, 10, look, newestAccess());
  },
});

module.exports = { WORKLOADS };
