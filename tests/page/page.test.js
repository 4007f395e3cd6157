// Tests the status page in Chromium, with real servers. The screenshots go to .cluster/screenshots.

const assert = require("node:assert/strict");
const path = require("node:path");
const { after, before, test } = require("node:test");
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

/** Opens a page. `shows` waits for a text in a card, and `check` fails if the page has misbehaved. */
async function open(context, url) {
  const page = await browser.newPage({ viewport: { width: 1200, height: 800 } });
  context.after(() => page.close());
  page.setDefaultTimeout(PATIENCE_MS);
  const faults = [];
  page.on("pageerror", (error) => faults.push(error.message));
  page.on("console", (message) => /Content Security|Trusted/.test(message.text()) && faults.push(message.text()));
  page.on("request", (request) => request.url().startsWith(url) || faults.push(`a request to ${request.url()}`));
  await page.goto(url);
  const card = (name) => page.getByRole("region", { name, exact: true });
  return {
    page,
    card,
    says: (title) => page.getByRole("status").getByRole("heading", { name: title, exact: true }).waitFor(),
    shows: (name, hasText) => card(name).filter({ hasText }).waitFor(),
    async check(name) {
      for (const [colorScheme, width] of [
        ["dark", 360],
        ["light", 1200],
      ]) {
        await page.emulateMedia({ colorScheme });
        await page.setViewportSize({ width, height: 800 });
        await page.screenshot({ path: path.join(SCREENSHOTS, `${name}-${colorScheme}.png`), fullPage: true });
        assert.ok(
          await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth),
          `wider than ${width} px`,
        );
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
  await shows("Volume", /\d % of/);
  await shows("Compaction", "idle");
  servers.load(0, "--rate", "100", "--keys", "100");
  await shows("Requests/s", /^Requests\/s\d\d/);
  for (const name of ["Latency", "Fsync time"]) await shows(name, /p99 [\d.]+ [µm]?s/);
  await shows("Pool load", /busy [\d.]+ %/);
  assert.throws(() => servers.run(0, "HGET secret-key a\n".repeat(20)));
  await shows("Errors/s", /refused [1-9]/);
  assert.doesNotMatch(await page.content(), /secret/);
  await check("one-server");

  for (const signal of ["SIGSTOP", "SIGKILL"]) {
    servers.signal(0, signal);
    await says("The server does not answer");
    assert.doesNotMatch(await page.locator("body").innerText(), /version|Requests|Keys/);
    if (signal === "SIGSTOP") servers.signal(0, "SIGCONT");
    else servers.start(0);
    await says("Ready");
  }
  await shows("Requests/s", /^Requests\/s\d/);
  const line = await card("Requests/s").locator("path").last().getAttribute("d");
  assert.ok(line.split("M").length > 2 && !/NaN|-/.test(line), `the line ends at an outage: ${line}`);
});

test("three members show a failover, and then the loss of their majority", async (context) => {
  const servers = serversOf(context);
  const leader = await servers.startGroup();
  const [watched, other] = [1, 2].map((step) => (leader + step) % 3);
  const { says, shows, check } = await open(context, servers.url(watched));
  await says("Ready");
  await shows("Members", "1 member may fail");
  await shows("Members", new RegExp(`${servers.peer(watched)} \\(this one\\)\\w+\\d+ entr`));
  await servers.kill(leader);
  await says("Ready, without 1 member");
  await shows("Members", `${servers.peer(leader)}unreachableunknown`);
  await shows("Members", /the next failure stops it.*(\d|one\))leader/);
  await check("member-killed");
  await servers.kill(other);
  await says("Not ready: no leader");
  await shows("Members", "no majority");
  await check("no-majority");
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
  const replication = { notReady: markup, problem: markup, members: [member], unreachable: [member] };
  await page.route("**/status", (route) => route.fulfill({ json: { ...status, store: markup, replication } }));
  await shows("Members", markup);
  assert.equal(await page.locator("img").count(), 1, "only the icon");
  await check("markup");
});
