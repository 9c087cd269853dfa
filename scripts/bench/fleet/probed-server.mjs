// Starts the agent with a probe in its process. The probe listens on loopback, five ports above the agent's HTTP port.
// `/stall` is the event loop's longest stall since the last call, in ms. `/heap` is the heap after a full collection.
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { monitorEventLoopDelay } from "node:perf_hooks";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

import { agentScript } from "../cluster.mjs";

const RESOLUTION_MS = 20;
const delay = monitorEventLoopDelay({ resolution: RESOLUTION_MS });
delay.enable();

function measure(path) {
  if (path === "/stall") return Math.max(0, delay.max / 1e6 - RESOLUTION_MS);
  setFlagsFromString("--expose-gc");
  runInNewContext("gc")();
  return process.memoryUsage().heapUsed;
}

const { ports } = JSON.parse(readFileSync(process.argv.at(-1).replace("-config=", ""), "utf8"));
createServer((request, response) => {
  const figure = measure(request.url);
  // The collection is the probe's own stall, which the histogram records at its next sample.
  setTimeout(() => {
    delay.reset();
    response.end(JSON.stringify(figure));
  }, 2 * RESOLUTION_MS);
})
  .listen(ports.http + 5, "127.0.0.1")
  .unref();
await import(agentScript);
