// Takes the manual's picture of the status page: the leader of three members with an archive, after 40 s of load.

const { Servers, launchBrowser } = require("./servers.js");

async function main(path) {
  const [servers, browser] = [new Servers("127.0.0.1"), await launchBrowser()];
  try {
    const leader = await servers.startGroup("--queues", "queue:0,queue:1");
    servers.client(leader, "archive", "archive");
    for (const queue of ["mail", "reports"]) servers.client(leader, "redis", "BLPOP", queue, "0");
    const fill = "redis.call('HSET', 'job:' .. n, 'state', 'waiting') redis.call('RPUSH', 'queue:' .. n % 4, n)";
    servers.run(leader, `EVAL "for n = 1, 400 do ${fill} end" 0\n`);
    servers.load(leader, "--rate", "300", "--keys", "2000", "--value-bytes", "1000");
    const page = await browser.newPage({ viewport: { width: 1100, height: 700 }, deviceScaleFactor: 1.5 });
    await page.goto(servers.url(leader));
    await page.waitForTimeout(20_000);
    servers.load(leader, "--rate", "200", "--keys", "1000", "--value-bytes", "1000");
    await page.waitForTimeout(20_000);
    const verdict = await page.getByRole("status").getByRole("heading").textContent();
    if (verdict !== "Ready") throw new Error(`the page says "${verdict}"; TMPDIR chooses another volume`);
    await page.screenshot({ path, fullPage: true });
  } finally {
    await browser.close();
    await servers.close();
  }
}

main(process.argv[2]);
