// Preloaded into an agent: on SIGUSR2 it prints what the process has used since the last signal.
import { monitorEventLoopDelay, PerformanceObserver } from "node:perf_hooks";

const MIB = 2 ** 20;
const delays = monitorEventLoopDelay({ resolution: 10 });
delays.enable();
let cpu = process.cpuUsage();
let peaks = { rssMiB: 0, heapMiB: 0, collectionMs: 0 };

const raise = (name, value) => (peaks[name] = Math.max(peaks[name], Math.round(value)));

new PerformanceObserver((list) => {
  for (const { duration } of list.getEntries()) raise("collectionMs", duration);
}).observe({ entryTypes: ["gc"] });

setInterval(() => {
  const { rss, heapUsed } = process.memoryUsage();
  raise("rssMiB", rss / MIB);
  raise("heapMiB", heapUsed / MIB);
}, 250).unref();

process.on("SIGUSR2", () => {
  const { user, system } = process.cpuUsage(cpu);
  const stalls = { stallMs: Math.round(delays.max / 1e6), stallP99Ms: Math.round(delays.percentile(99) / 1e6) };
  process.stderr.write(`usage: ${JSON.stringify({ cpuS: Math.round((user + system) / 1e6), ...peaks, ...stalls })}\n`);
  cpu = process.cpuUsage();
  peaks = { rssMiB: 0, heapMiB: 0, collectionMs: 0 };
  delays.reset();
});
