// Gives the members of every group that a JavaScript test or benchmark starts their flags.
"use strict";

/** The flags that make a server a member of the group with these replication addresses. It keeps the default timers. */
function memberFlags(own, peers) {
  return ["--replication-self", own, "--replication-members", peers.join()];
}

module.exports = { memberFlags };
