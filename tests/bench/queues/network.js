// The network of queue.js: a Service in front of the members, and packet loss between processes. Both are rules of
// iptables, because a proxy would acknowledge replies that its client never receives.
//
// A process is identified by its group id. Each group sets one bit in the marks of its connections, so a rule can match
// both ends, also after a process has exited.
//
// Invariant: rules change only in a network namespace that was empty at the start.
"use strict";

const assert = require("node:assert");
const { execFileSync } = require("node:child_process");
const { networkInterfaces } = require("node:os");
const { HOST } = require("./servers");

const MARK_BITS = 32;

const iptables = (rule) => execFileSync("iptables", ["--wait", ...rule.split(" ")]);

class Network {
  bits = new Map();

  constructor() {
    assert.deepEqual(networkInterfaces(), {}, "this program needs its own network namespace; run scripts/bench-queue");
    execFileSync("ip", ["link", "set", "lo", "up"]);
  }

  // Forgets all groups, and ends all packet loss.
  reset() {
    iptables("--flush");
    execFileSync("conntrack", ["--flush"], { stdio: "ignore" });
    this.bits.clear();
  }

  // Marks the connections of a group from now on, and returns its id. The default is an unused id.
  track(gid = 5000 + this.bits.size) {
    assert(this.bits.size < MARK_BITS, "too many groups of processes");
    this.bits.set(gid, 2 ** this.bits.size);
    iptables(`-A OUTPUT -m owner --gid-owner ${gid} -j CONNMARK --or-mark ${this.bits.get(gid)}`);
    return gid;
  }

  // Drops the packets between two groups, or all packets of one. Returns a function that ends the loss.
  drop(...gids) {
    const mark = gids.reduce((sum, gid) => sum + this.bits.get(gid), 0);
    const rule = `INPUT -m connmark --mark ${mark}/${mark} -j DROP`;
    iptables(`-A ${rule}`);
    return () => iptables(`-D ${rule}`);
  }

  // Gives each new connection to a random one of the target ports, as kube-proxy does.
  route(port, targets) {
    const rules = targets.map((target, index) => {
      const share = `-m statistic --mode random --probability ${1 / (targets.length - index)}`;
      return `-A OUTPUT -p tcp --dport ${port} ${share} -j DNAT --to-destination ${HOST}:${target}`;
    });
    const input = ["*nat", ...rules, "COMMIT\n"].join("\n");
    if (input !== this.routes) execFileSync("iptables-restore", ["--wait"], { input });
    this.routes = input;
  }
}

module.exports = { Network };
