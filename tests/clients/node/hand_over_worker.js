// A BullMQ worker and a producer with default settings, for python/hand_over.py. Prints a line for each job that has run.
"use strict";

const { Queue, Worker } = require("bullmq");
const { host, port } = require("./common.js");

const connection = { host, port: Number(port) };
const ignore = () => {};
new Worker("orders", async (job) => console.log(job.data.at), { connection }).on("error", ignore);
const queue = new Queue("orders", { connection }).on("error", ignore);
setInterval(() => queue.add("job", { at: Date.now() }).catch(ignore), 200);
