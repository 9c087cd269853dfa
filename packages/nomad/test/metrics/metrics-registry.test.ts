import { afterEach, expect, test } from "@jest/globals";
import { sleep, systemClock } from "@steppe/shared";

import { MetricsRegistry } from "../../src/metrics/metrics-registry.js";

let metrics: MetricsRegistry | undefined;
afterEach(() => metrics?.stop());

interface Summary {
  Counters: { Name: string; Count: number; Sum: number; Mean: number; Max: number; Labels: Record<string, string> }[];
  Gauges: { Name: string; Value: number }[];
}

test("an interval's counts are shown until the next interval is complete", async () => {
  let nowMs = 0;
  metrics = new MetricsRegistry({ ...systemClock, nowMs: () => nowMs });
  metrics.increment("nomad.heartbeat.invalidate", 2, { kind: "a" });
  metrics.increment("nomad.heartbeat.invalidate", 3, { kind: "a" });
  metrics.gauge("nomad.raft.term", 7);
  nowMs = 10_000;
  const summary = (await metrics.summary()) as unknown as Summary;
  expect(summary.Counters).toMatchObject([
    { Name: "nomad.heartbeat.invalidate", Count: 2, Sum: 5, Mean: 2.5, Max: 3, Labels: { kind: "a" } },
  ]);
  expect(summary.Gauges).toContainEqual(expect.objectContaining({ Name: "nomad.raft.term", Value: 7 }));
});

test("the first report has a gauge, a counter and a sample: clients look for one of each", async () => {
  metrics = new MetricsRegistry(systemClock);
  const { Counters, Gauges, Samples } = (await metrics.summary()) as unknown as Record<string, { Name: string }[]>;
  for (const list of [Counters, Gauges, Samples]) expect(list?.[0]?.Name).toMatch(/^(nomad|steppe)\./);
  expect(Samples).toMatchObject([{ Count: expect.any(Number), Mean: expect.any(Number), Stddev: expect.any(Number) }]);
});

test("the event loop is still probed after the first report has changed the interval", async () => {
  metrics = new MetricsRegistry(systemClock);
  await metrics.summary();
  const probes = async () => (await sleep(systemClock, 100), (await metrics.summary()).Samples[0].Count);
  let count = 0;
  while (count < 2) count = await probes();
  expect(count).toBeGreaterThan(1);
});

test("Prometheus gets totals since the start, with one metric for all label sets of a name", async () => {
  metrics = new MetricsRegistry(systemClock);
  metrics.increment("nomad.heartbeat.invalidate", 2, { kind: "a" });
  metrics.increment("nomad.heartbeat.invalidate", 1, { other: "b" });
  const text = String(await metrics.prometheus());
  expect(text).toMatch(/^nomad_heartbeat_invalidate\{host="[^"]+",kind="a"\} 2$/m);
  expect(text).toMatch(/^nomad_heartbeat_invalidate\{host="[^"]+",other="b"\} 1$/m);
  expect(text).toContain("# HELP nomad_heartbeat_invalidate nodes whose heartbeat was late");
  expect(text).toContain("process_resident_memory_bytes");
});

test("a label's value may have quotes, backslashes and newlines in it", async () => {
  metrics = new MetricsRegistry(systemClock);
  metrics.gauge("nomad.raft.term", 1, { job: 'a"b\\c\nd' });
  expect(String(await metrics.prometheus())).toContain('job="a\\"b\\\\c\\nd"} 1\n');
});

test("of thousands of series each is written once, and what their metric is, once for all", async () => {
  metrics = new MetricsRegistry(systemClock);
  const gauges = Array.from({ length: 2500 }, (_, nth) => ({
    name: "nomad.nomad.job_summary.running" as const,
    labels: { job: `job-${nth}` },
    value: nth,
  }));
  metrics.replaceGauges("leader", gauges);
  const lines = String(await metrics.prometheus())
    .split("\n")
    .filter((line) => line.includes("nomad_nomad_job_summary"));
  expect(lines.filter((line) => line.startsWith("#"))).toHaveLength(2);
  expect(new Set(lines.filter((line) => !line.startsWith("#"))).size).toBe(2500);
  const shown = ((await metrics.summary()) as unknown as Summary).Gauges.filter(({ Name }) => Name === gauges[0]?.name);
  expect(shown.map(({ Value }) => Value)).toEqual(gauges.map(({ value }) => value));
  metrics.replaceGauges("leader", []);
  expect(String(await metrics.prometheus())).not.toContain("job_summary");
});

test("a timer has the quantiles of the last minute, and totals since the start", async () => {
  let nowMs = 0;
  metrics = new MetricsRegistry({ ...systemClock, monotonicMs: () => nowMs });
  const lines = async () => String(await metrics?.prometheus()).match(/(?<=^nomad_raft_commitTime\S* ).*/gm);
  for (let ms = 100; ms > 0; ms--) metrics.sample("nomad.raft.commitTime", ms);
  expect(await lines()).toEqual(["50", "90", "99", "5050", "100"]);
  nowMs = 61_000;
  expect(await lines()).toEqual(["NaN", "NaN", "NaN", "5050", "100"]);
});
