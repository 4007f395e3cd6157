// Runs Azurite in memory and without telemetry, with the account `shop` and its container `backups`. Prints one line
// when the container exists.
//
//   node start.js HOST PORT KEY
const assert = require("node:assert/strict");
const { createHmac } = require("node:crypto");
const { setTimeout: sleep } = require("node:timers/promises");

const [host, port, key] = process.argv.splice(2);
process.env.AZURITE_ACCOUNTS = `shop:${key}`;
process.argv.push("--blobHost", host, "--blobPort", port, "--inMemoryPersistence", "--disableTelemetry", "--silent");
console.log = () => {};
require("azurite/dist/src/blob/main");

async function createContainer() {
  const headers = { "x-ms-date": new Date().toUTCString(), "x-ms-version": "2023-11-03" };
  const lines = Object.entries(headers).map((header) => header.join(":"));
  const signed = ["PUT", ...Array(11).fill(""), ...lines, "/shop/shop/backups", "restype:container"].join("\n");
  const signature = createHmac("sha256", Buffer.from(key, "base64")).update(signed).digest("base64");
  const request = { method: "PUT", headers: { ...headers, authorization: `SharedKey shop:${signature}` } };
  let response;
  for (let attempt = 0; !response && attempt < 600; attempt += 1) {
    response = await fetch(`http://${host}:${port}/shop/backups?restype=container`, request).catch(() => sleep(100));
  }
  assert.equal(response?.status, 201);
  process.stdout.write("ready\n");
}

createContainer();
