// Tests the status page in Chromium, with real servers. The screenshots go to .cluster/screenshots.

const assert = require("node:assert/strict");
const path = require("node:path");
const { after, before, test } = require("node:test");
const { setTimeout } = require("node:timers/promises");
const { PATIENCE_MS, Servers, launchBrowser } = require("./servers.js");

const SCREENSHOTS = path.join(__dirname, "../../.cluster/screenshots");
let browser;
let hosts = 0;

before(async () => {
  browser = await launchBrowser();
});
after(() => browser.close());

/** Servers on a loopback address that no other test uses. */
function serversOf(context) {
  const servers = new Servers(`127.${(process.pid >> 8) & 255}.${process.pid & 255}.${++hosts}`);
  context.after(() => servers.close());
  return servers;
}

/** Repeats an action until an event has happened. */
async function repeat(action, event) {
  do action();
  while (await Promise.race([event.then(() => false), setTimeout(300, true)]));
}

/** Opens a page. `shows` waits for a text in a card, and `check` fails if the page has misbehaved. */
async function open(context, url) {
  const page = await browser.newPage({ viewport: { width: 1200, height: 800 } });
  context.after(() => page.close());
  page.setDefaultTimeout(PATIENCE_MS);
  const faults = [];
  page.on("pageerror", (error) => faults.push(error.message));
  page.on("console", (message) => /Content Security|Trusted/.test(message.text()) && faults.push(message.text()));
  page.on("request", (request) => request.url().startsWith(url) || faults.push(`a request to ${request.url()}`));
  // The servers report the disk of this machine, which may be nearly full. So the test chooses the figures.
  await page.addInitScript(() => {
    globalThis.volume = { capacityBytes: 1e9, availableBytes: 6e8 };
    Response.prototype.json = async function () {
      const status = JSON.parse(await this.text());
      for (const field of Object.keys(status.volume ?? {})) status.volume[field] = globalThis.volume[field];
      return status;
    };
  });
  await page.goto(url);
  const card = (name) => page.getByRole("region", { name, exact: true });
  return {
    page,
    card,
    says: (title) => page.getByRole("status").getByRole("heading", { name: title, exact: true }).waitFor(),
    shows: (name, hasText) => card(name).filter({ hasText }).waitFor(),
    async check(name) {
      for (const [colorScheme, width] of [
        ["dark", 320],
        ["light", 1200],
      ]) {
        await page.emulateMedia({ colorScheme });
        await page.setViewportSize({ width, height: 800 });
        await page.screenshot({ path: path.join(SCREENSHOTS, `${name}-${colorScheme}.png`), fullPage: true });
        assert.ok(
          await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth),
          `wider than ${width} px`,
        );
        const leaving = await page.evaluate(() => {
          const rightOf = (element) => element.getBoundingClientRect().right;
          const tables = [...document.querySelectorAll("table")];
          return tables.filter((it) => rightOf(it) > rightOf(it.parentElement)).map((it) => it.parentElement.ariaLabel);
        });
        assert.deepEqual(leaving, [], `tables leave their cards at ${width} px`);
      }
      assert.deepEqual(faults, []);
    },
  };
}

test("one server shows its figures, and none while it does not answer", async (context) => {
  const servers = serversOf(context);
  servers.start(0);
  await servers.until(0);
  servers.run(0, "SET secret-key secret-value\nHSET secret-hash a b\n");
  const { page, card, says, shows, check } = await open(context, servers.url(0));
  await says("Ready");
  await shows("Keys", /2 in all databases.*hash1/);
  await shows("Connect", `redis://${servers.addr(0)}`);
  assert.equal(await page.getByRole("region").first().getAttribute("aria-label"), "Connect");
  await shows("Before production", /no archive.*backups.*no authentication/);
  await shows("Memory", /\d MB of [\d.]+ [MGT]B.*index of the keys\d/);
  await shows("Volume", "40 % of 1 GB");
  await shows("Errors/s", "failed 0");
  assert.equal(await card("Errors/s").locator("path.bad").getAttribute("d"), "", "no line without an error");
  servers.client(0, "redis", "BLPOP", "secret-jobs", "0");
  await shows("Connections", "blocked 1");
  await shows("Compaction", "idle");
  await shows("Events", "No election");
  servers.load(0, "--rate", "100", "--keys", "1000");
  await shows("Keys", /stringabout \d/);
  assert.doesNotMatch(await card("Keys").textContent(), /list/);
  await shows("Requests/s", /^Requests\/s\d\d/);
  for (const name of ["Latency", "Fsync time"]) await shows(name, /p99 [\d.]+ [µm]?s/);
  await shows("Pool load", /busy [\d.]+ %/);
  // The page shows a rate for only one second.
  const refuse = () => assert.throws(() => servers.run(0, "HGET secret-key a\n".repeat(20)));
  await repeat(refuse, shows("Errors/s", /refused [1-9]/));
  assert.doesNotMatch(await page.content(), /secret/);
  await check("one-server");

  for (const signal of ["SIGSTOP", "SIGKILL"]) {
    // Job control can continue all processes of the test, and with them a stopped server.
    await repeat(() => servers.signal(0, signal), says("The server does not answer"));
    const text = await page.locator("body").innerText();
    assert.ok(text.includes(servers.addr(0)) && !/version|Requests|Keys/.test(text), text);
    if (signal === "SIGSTOP") servers.signal(0, "SIGCONT");
    else {
      await servers.kill(0);
      await check("no-answer");
      servers.start(0);
    }
    await says("Ready");
  }
  await shows("Requests/s", /^Requests\/s\d/);
  const line = await card("Requests/s").locator("path").last().getAttribute("d");
  assert.ok(line.split("M").length > 2 && !/NaN|-/.test(line), `the line ends at an outage: ${line}`);

  await page.evaluate(() => Object.assign(globalThis.volume, { availableBytes: 2e8 }));
  await says("Ready, but space is low");
});

test("three members show a failover, and then the loss of their majority", async (context) => {
  const servers = serversOf(context);
  const leader = await servers.startGroup();
  const [watched, other] = [1, 2].map((step) => (leader + step) % 3);
  const { page, says, shows, check } = await open(context, servers.url(watched));
  await says("Ready");
  assert.ok((await page.title()).startsWith(servers.addr(watched)));
  await shows("Before production", "no archive");
  servers.client(watched, "archive", "archive");
  await shows("Archive", "current");
  await shows("Before production", /^Before productionno authentication/);
  await shows("Members", "survives the loss of 1 member");
  await shows("Members", `${servers.peer(watched)} (this one)`);
  // The page of a follower has the address for clients and the lag of each member.
  for (const member of [0, 1, 2]) await shows("Members", new RegExp(`${servers.addr(member)}[a-z]+\\d+ entr`));
  await servers.kill(leader);
  await says("Ready, without 1 member");
  await shows("Members", `${servers.peer(leader)}for clients: ${servers.addr(leader)}unreachableunknown`);
  await shows("Members", /the next failure stops it.*\dleader/);
  await shows("Events", /:500\d was elected as the leader/);
  await check("member-killed");
  await servers.kill(other);
  await says("Not ready: no leader");
  await shows("Members", /no majority.*\(this one\)for clients: [\d.:]+without a leader/);
  await shows("Events", "This member had no leader");
  await check("no-majority");
});

test("a follower shows a queue, a flush, and a command that undoes the flush", async (context) => {
  const servers = serversOf(context);
  const leader = await servers.startGroup("--queues", "mail,reports,db1=events,text", "--redeliver", "db2=due*");
  const watched = (leader + 1) % 3;
  servers.client(leader, "archive", "ARCHIVE_DIRECTORY", "--interval", "1s");
  const { page, card, says, shows, check } = await open(context, servers.url(watched));
  await shows("Archive", "current");
  await shows("Queues", "mail0steady");
  const push = `EVAL "for n = 1, 100 do redis.call('RPUSH', 'mail', 'secret-job') end" 0\n`;
  servers.run(leader, `${push}${push}SET text 1\nRPUSH secret-key 1\n`);
  servers.run(leader, "SELECT 1\nXADD events 1 a 1\nXADD events 2 a 1\nXGROUP CREATE events secret-group 1\n");
  await shows("Queues", /mail200\+200 in \d+ s/);
  await shows("Queues", /textunknown.*db1=events1 undelivered/);
  const take = `EVAL "redis.call('ZREM', KEYS[1], 'secret-job') return 'secret-job'" 1 due-secret\n`;
  servers.run(watched, `SELECT 2\nZADD due-secret 1 secret-job\n${take}`);
  await shows("Queues", "protectedpopsheldreturnedabandoneddb2=due*1100");
  await shows("Queues", /mail200.*≥ \d+ s/);
  await check("queues");

  servers.run(leader, "FLUSHDB\n");
  await says("Ready, but keys were flushed");
  await shows("Events", "A client flushed database 0: 3 keys.");
  await shows("Queues", /mail0/);
  assert.doesNotMatch(await page.content(), /secret/);
  await check("flushed");
  const commands = card("Events").locator("code");
  assert.match(await commands.textContent(), / --until before-flush$/);
  // A second mistake. Each command must bring back the keys of its own flush.
  servers.run(leader, "RPUSH reports a b\nFLUSHDB\n");
  await shows("Events", /database 0: 1 key.*database 0: 3 keys.*before-flush@/);
  for (const command of await commands.allTextContents()) servers.shell(`${command} --yes`);
  await shows("Queues", /mail200.*reports2/);
  await shows("Events", /restored 3 keys.*restored 1 key/);
  await says("Ready");
  await check("restored");
});

test("a single server warns of a flush only until its keys are restored", async (context) => {
  const servers = serversOf(context);
  servers.start(0);
  await servers.until(0);
  servers.run(0, "FLUSHALL\nSET key value\n");
  const { page, card, says, shows } = await open(context, servers.url(0));
  await says("Ready");
  servers.shell(`kvs-client --addr ${servers.addr(0)} backup BACKUP_DIRECTORY`);
  servers.run(0, "FLUSHDB\n");
  await says("Ready, but keys were flushed");

  const command = card("Events").locator("code");
  await command.click();
  const heading = card("Events").locator(".heading").first();
  await heading.filter({ hasNotText: await heading.textContent() }).waitFor();
  assert.equal(await page.evaluate(() => getSelection().toString()), await command.textContent());

  servers.shell(`${await command.textContent()} --yes`);
  await shows("Events", "restored 1 key");
  await says("Ready");
});

test("an archive is judged by the server's clock, and undoes no flush from before its start", async (context) => {
  const servers = serversOf(context);
  servers.startMember(0, [0]);
  await servers.until(0);
  servers.run(0, "SET key value\nFLUSHDB\n");
  servers.client(0, "archive", "archive", "--interval", "1s");
  const { page, says, shows } = await open(context, servers.url(0));
  await shows("Archive", "current");
  await shows("Events", /nothing from before this flush.*--from BACKUP_DIRECTORY --db 0$/);

  await page.clock.setSystemTime(Date.now() + 3_600_000);
  await page.reload();
  await shows("Archive", "current");
  await says("Ready, but keys were flushed");
});

test("a full volume and the pods of a KvsStore are named", async (context) => {
  const servers = serversOf(context);
  servers.startMember(0, [0]);
  const status = await servers.until(0);
  const { page, says, shows, check } = await open(context, servers.url(0));
  const pod = (number) => `orders-${number}.orders-members.shop.svc`;
  const member = (number) => ({ address: `${pod(number)}:5000`, clientAddress: `${pod(number)}:4000`, votes: true });
  const own = member(0).address;
  const replication = { ...status.replication, address: own, leader: own, members: [0, 1, 2].map(member) };
  const events = [{ atMs: Date.now(), kind: "volumeFull" }];
  const json = { ...status, addr: "0.0.0.0:4000", store: "shop/orders", readOnly: true, replication, events };
  await page.route("**/status", (route) => route.fulfill({ json }));

  await says("The volume is full");
  await shows("Events", "was full, so it refused writes");
  await shows("Members", /orders-0 \(this one\).*orders-1.*orders-2/);
  await shows("Connect", "redis://orders.shop.svc:4000");
  assert.ok((await page.title()).startsWith("orders-0 · The volume is full"));
  await check("full-pod");
});

test("the plots leave out the requests of the archiver", async (context) => {
  const servers = serversOf(context);
  servers.startMember(0, [0]);
  await servers.until(0);
  servers.client(0, "archive", "archive", "--interval", "1s");
  const { page, card, shows } = await open(context, servers.url(0));
  await shows("Requests/s", /^Requests\/s0/);
  const archived = async () => /^kvs_requests_total\{op="backup",outcome="ok"\} (\d+)/m.exec(await metrics())[1];
  const metrics = () => fetch(`${servers.url(0)}metrics`).then((response) => response.text());
  const before = Number(await archived());
  while ((await archived()) < before + 3) await page.waitForResponse("**/metrics");
  await page.waitForResponse("**/metrics");
  const line = await card("Requests/s").locator("path").last().getAttribute("d");
  assert.match(line, /^([ML][\d.]+ 100\.0)+$/, "the line stays at the bottom");
  assert.equal(await card("Latency").locator("path").last().getAttribute("d"), "");
});

test("a flush comes with the command of its deployment", async (context) => {
  const servers = serversOf(context);
  servers.start(0);
  await servers.until(0);
  servers.run(0, "SET key value\nFLUSHALL\n");
  const { page, shows } = await open(context, servers.url(0));
  await shows("Events", /flushed all databases\.[\d :-]+This store has no archive.*--from BACKUP_DIRECTORY --db 0$/);
  // The status of the second shard of a KvsStore with an archive.
  const status = await servers.until(0);
  const archive = { rangeMs: [1, Date.now()], gaps: 0 };
  const replication = { address: "a", leader: "a", members: [], unreachable: [], archive };
  const events = [{ ...status.events[0], keys: 7 }];
  const shards = { number: 1, count: 2, slots: "0-9" };
  const json = { ...status, addr: "0.0.0.0:4000", store: "shop/orders-s1", replication, shards, events };
  await page.route("**/status", (route) => route.fulfill({ json }));
  await shows("Events", "kubectl kvs restore orders --namespace shop --in-place --until before-flush");
});

test("shards show their slots, a move, and a shard that is lost", async (context) => {
  const servers = serversOf(context);
  const groups = [0, 1].map((number) => `${servers.addr(number)}=${servers.peer(number)}`).join();
  servers.startMember(0, [0], "--shards-count", "1");
  await servers.until(0, (status) => status.shards?.slots && !status.replication.notReady);
  // The move must last longer than the time between two updates of the map in the status.
  for (let part = 0; part < 10; part++)
    servers.run(0, `EVAL "for n = 1, 2000 do redis.call('SET', '${part}/' .. n, n) end" 0\n`);
  await servers.kill(0);
  servers.startMember(0, [0], "--shards-count", "2", "--shards-groups", groups);
  await servers.until(0);
  const { page, says, shows, check } = await open(context, servers.url(0));
  await shows("Shards", "changing to 2 shards");
  // A move of few keys can end between two updates of the page, so the page gets a status that was taken during it.
  servers.startMember(1, [1], "--shards-number", "1");
  const json = await servers.until(0, (status) => status.shards.map?.moving);
  await page.route("**/status", (route) => route.fulfill({ json }));
  await shows("Shards", "Moving 8,192 slots from shard 0 to shard 1");
  await check("shards-moving");
  await page.unrouteAll({ behavior: "wait" });
  await shows("Shards", new RegExp(`no move.*${servers.addr(1)}8,192 \\(50 %\\)`));
  await servers.kill(1);
  await says("Some keys are unavailable");
  await shows("Shards", `${servers.addr(1)}unavailable`);
  await check("shard-lost");
});

test("a text of the server stays text, and sled shows no count of keys", async (context) => {
  const servers = serversOf(context);
  servers.start(0, "--engine", "sled");
  const status = await servers.until(0);
  const { page, shows, check } = await open(context, servers.url(0));
  await shows("Keys", "sled reports no number");
  const markup = "<img src=x onerror=alert(1)>";
  const member = { address: markup, votes: true, missingEntries: 0, message: markup };
  const replication = { address: markup, notReady: markup, problem: markup, members: [member], unreachable: [member] };
  await page.route("**/status", (route) => route.fulfill({ json: { ...status, store: markup, replication } }));
  await shows("Members", markup);
  assert.equal(await page.locator("img").count(), 1, "only the icon");
  await check("markup");
});
