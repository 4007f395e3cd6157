// Simulates a Service whose member loses its node: silent_proxy.js HOST PORT COUNT. Prints COUNT ports, one for each
// client program.
//
// The first request that contains "silence-1" still reaches the server. After it, all established connections of that
// port stay open and carry no data, while new connections work. Each other digit has that effect once, too.
"use strict";

const { once } = require("node:events");
const net = require("node:net");

const [host, port, count] = process.argv.slice(2);

async function listen() {
  const failures = new Set();
  const proxy = net.createServer({ allowHalfOpen: true }, (client) => {
    const server = net.connect(Number(port), host);
    const failuresAtStart = failures.size;
    const alive = () => failures.size === failuresAtStart;
    let recent = "";
    client.on("data", (data) => {
      if (!alive()) return;
      server.write(data);
      recent = recent.slice(-"silence-".length) + data;
      for (const marker of recent.match(/silence-\d/g) ?? []) failures.add(marker);
    });
    server.on("data", (data) => alive() && client.write(data));
    for (const event of ["end", "error"]) {
      client.on(event, () => server.end());
      server.on(event, () => alive() && client.end());
    }
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  return proxy.address().port;
}

Promise.all(Array.from({ length: Number(count) }, listen)).then((ports) => console.log(ports.join(" ")));
// Exit with the test, also if the test is interrupted.
process.stdin.on("end", process.exit).resume();
