import { hostname } from "node:os";
import { type Histogram, monitorEventLoopDelay } from "node:perf_hooks";

import { appendTo, type Clock, EventLoopSlices, NS_PER_MS } from "@steppe/shared";
import { describeMetric, type MetricDeclaration, type MetricName, METRICS } from "@steppe/structs";
import type { Registry } from "prom-client";

import type { Metrics, SeriesFilter } from "@steppe/pipeline";
import { RecentValues } from "./recent-values.js";

/** Like Nomad, aggregate over ten seconds and report the last complete interval. */
const INTERVAL_MS = 10_000;
/** Prometheus' text is converted to buffers in pieces of this length, because it can be hundreds of megabytes. */
const PIECE_LENGTH = 65_536;
/** The sampling interval for the event loop's delay. */
const PROBE_MS = 20;
/** The same until the first report. Without a reader, frequent probes would be half of an idle agent's wake-ups. */
const UNREAD_PROBE_MS = 250;
const QUANTILES = [0.5, 0.9, 0.99];

type Labels = Readonly<Record<string, string>>;

/** The count, sum and extremes of one series. */
interface Aggregate {
  readonly name: MetricName;
  readonly labels: Labels;
  count: number;
  sum: number;
  sumOfSquares: number;
  min: number;
  max: number;
}

/** The value of one series. */
export interface LabelledGauge {
  readonly name: MetricName;
  readonly labels: Labels;
  readonly value: number;
}

interface Value {
  readonly name: MetricName;
  readonly labels: Labels;
  value: number;
}

/** One interval's counters and timers. */
interface Interval {
  readonly startedMs: number;
  readonly counters: Map<string, Aggregate>;
  readonly samples: Map<string, Aggregate>;
}

/** Holds metrics in memory, and renders them in Nomad's JSON format and in Prometheus' text format. */
export class MetricsRegistry implements Metrics {
  readonly #clock: Clock;
  readonly #host: Labels = { host: hostname() };
  readonly #gauges = new Map<string, Value>();
  /** The gauges that are replaced as a set for each report, by their source. */
  readonly #lists = new Map<string, readonly LabelledGauge[]>();
  /** The counters' totals since the start, for Prometheus. */
  readonly #totals = new Map<string, Value>();
  readonly #timers = new Map<MetricName, RecentValues>();
  readonly #collectors = new Set<() => Promise<void> | void>();
  /** prom-client's process metrics. They are set up at the first scrape, because the library is slow to load. */
  #process: Registry | undefined;
  #probeMs = UNREAD_PROBE_MS;
  #eventLoop = monitorEventLoopDelay({ resolution: this.#probeMs });
  #eventLoopMaxMs = 0;
  /** The event-loop delays since the last report, in Nomad's sample format. */
  #eventLoopSample: unknown[] = [];
  #current: Interval;
  #complete: Interval | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#current = newInterval(clock.nowMs());
    this.#eventLoop.enable();
  }

  /** Registers a function that runs before every report, to update gauges on demand. */
  onCollect(collector: () => Promise<void> | void): void {
    this.#collectors.add(collector);
  }

  increment(name: MetricName, count = 1, labels: Labels = NONE): void {
    const key = seriesKey(name, labels);
    add(this.#interval().counters, key, name, labels, count);
    this.#total(key, name, labels, count);
  }

  sample(name: MetricName, ms: number): void {
    add(this.#interval().samples, name, name, NONE, ms);
    this.#timer(name).add(ms, this.#clock.monotonicMs());
  }

  /** Starts the counters and timers of these publishers at zero. Prometheus misses the event that creates a series. */
  initialize(publishers: readonly MetricDeclaration["from"][]): void {
    for (const [name, { kind, from, labels = [] }] of Object.entries(METRICS) as [MetricName, MetricDeclaration][]) {
      if (!publishers.includes(from) || labels.length > 0) continue;
      if (kind === "counter") this.#total(name, name, NONE, 0);
      if (kind === "summary") this.#timer(name);
    }
  }

  gauge(name: MetricName, value: number, labels: Labels = NONE): void {
    const key = seriesKey(name, labels);
    const gauge = this.#gauges.get(key);
    if (gauge === undefined) this.#gauges.set(key, { name, labels, value });
    else gauge.value = value;
  }

  /** Replaces all series of one source, which may include totals of counters. Those not in `gauges` are removed. */
  replaceGauges(origin: string, gauges: readonly LabelledGauge[]): void {
    this.#lists.set(origin, gauges);
  }

  async summary(filter: SeriesFilter = ALL): Promise<Readonly<Record<string, unknown>>> {
    await this.#collect();
    // If the last complete interval is empty, report the current one.
    const { counters, samples, startedMs } = this.#complete?.counters.size ? this.#complete : this.#current;
    // Counters that have had no event yet.
    const idle = [...this.#totals].flatMap(([key, { name, labels, value }]) =>
      value > 0 || counters.has(key) ? [] : { name, labels, count: 0, sum: 0, sumOfSquares: 0, min: 0, max: 0 },
    );
    return {
      Counters: [...counters.values(), ...idle]
        .filter(({ labels }) => filter(labels))
        .map((aggregate) => this.#renderAggregate(aggregate)),
      Gauges: await this.#sliced(this.#renderGauges(filter)),
      Points: [],
      PrecisionGauges: [],
      Samples: [...this.#eventLoopSample, ...[...samples.values()].map((one) => this.#renderAggregate(one))],
      Timestamp: `${new Date(startedMs).toISOString().slice(0, 19).replace("T", " ")} +0000 UTC`,
    };
  }

  async prometheus(filter: SeriesFilter = ALL): Promise<Buffer> {
    await this.#collect();
    const { default: library } = await import("prom-client");
    if (this.#process === undefined)
      library.collectDefaultMetrics({ register: (this.#process = new library.Registry()) });
    const processMetrics = await this.#process.metrics();
    const timers = [...this.#timers].map(([name, values]) => this.#exposedTimer(name, values)).join("");
    return Buffer.concat([Buffer.from(processMetrics + timers), ...(await this.#sliced(this.#exposedSeries(filter)))]);
  }

  stop(): void {
    this.#eventLoop.disable();
  }

  /** Runs a generator in time slices, because a cluster has several series for each group of each job. */
  async #sliced<T>(steps: Generator<void, T>): Promise<T> {
    const slices = new EventLoopSlices(this.#clock);
    slices.begin();
    return await slices.run(steps);
  }

  *#renderGauges(filter: SeriesFilter): Generator<void, unknown[]> {
    const gauges: unknown[] = [];
    const labelsOf = memoize((labels: Labels) => this.#labels(labels));
    for (const { name, labels, value } of this.#allGauges()) {
      // JSON reports counters by interval, which a total does not tell.
      if (METRICS[name].kind === "gauge" && filter(labels))
        gauges.push({ Name: name, Value: value, Labels: labelsOf(labels) });
      yield;
    }
    return gauges;
  }

  /** Renders without prom-client, which is seven times slower. Thousands of jobs have tens of thousands of series. */
  *#exposedSeries(filter: SeriesFilter): Generator<void, Buffer[]> {
    const pieces: Buffer[] = [];
    const labelsOf = memoize((labels: Labels) => exposition(this.#labels(labels)));
    for (const series of [this.#allGauges(), this.#totals.values()]) {
      for (const [name, values] of yield* groupByName(series)) {
        const exposed = exposedName(name);
        let text = heading(name);
        for (const { labels, value } of values) {
          if (filter(labels)) text += `${exposed}${labelsOf(labels)} ${value}\n`;
          if (text.length > PIECE_LENGTH) {
            pieces.push(Buffer.from(text));
            text = "";
          }
          yield;
        }
        pieces.push(Buffer.from(`${text}\n`));
      }
    }
    return pieces;
  }

  #exposedTimer(name: MetricName, values: RecentValues): string {
    const nowMs = this.#clock.monotonicMs();
    const line = (suffix: string, labels: Labels, value: number): string =>
      `${exposedName(name)}${suffix}${exposition(this.#labels(labels))} ${value}\n`;
    const quantiles = QUANTILES.map((one) => line("", { quantile: String(one) }, values.quantile(one, nowMs)));
    return [heading(name), ...quantiles, line("_sum", NONE, values.sum), line("_count", NONE, values.count)].join("");
  }

  #timer(name: MetricName): RecentValues {
    let values = this.#timers.get(name);
    if (values === undefined) this.#timers.set(name, (values = new RecentValues()));
    return values;
  }

  async #collect(): Promise<void> {
    this.#interval();
    this.increment("steppe.runtime.reports");
    const memory = process.memoryUsage();
    this.gauge("nomad.runtime.alloc_bytes", memory.heapUsed);
    this.gauge("nomad.runtime.sys_bytes", memory.rss);
    // The histogram records the time between probes, so subtract their interval.
    const holdMs = Math.max(0, this.#eventLoop.max / NS_PER_MS - this.#probeMs);
    this.#eventLoopMaxMs = Math.max(this.#eventLoopMaxMs, holdMs);
    this.gauge("steppe.runtime.event_loop_hold_ms", holdMs);
    this.gauge("steppe.runtime.event_loop_hold_max_ms", this.#eventLoopMaxMs);
    this.#eventLoopSample = [this.#renderAggregate(probes(this.#eventLoop))];
    this.#eventLoop.reset();
    // `disable` returns false after `stop`.
    if (this.#probeMs !== PROBE_MS && this.#eventLoop.disable()) {
      this.#probeMs = PROBE_MS;
      this.#eventLoop = monitorEventLoopDelay({ resolution: PROBE_MS });
      this.#eventLoop.enable();
    }
    await Promise.all([...this.#collectors].map(async (collector) => collector()));
  }

  *#allGauges(): Generator<LabelledGauge, void> {
    yield* this.#gauges.values();
    for (const list of this.#lists.values()) yield* list;
  }

  #interval(): Interval {
    const nowMs = this.#clock.nowMs();
    if (nowMs - this.#current.startedMs >= INTERVAL_MS) {
      this.#complete = this.#current;
      this.#current = newInterval(nowMs);
    }
    return this.#current;
  }

  #total(key: string, name: MetricName, labels: Labels, value: number): void {
    const total = this.#totals.get(key);
    if (total === undefined) this.#totals.set(key, { name, labels, value });
    else total.value += value;
  }

  #labels(labels: Labels): Labels {
    return { ...this.#host, ...labels };
  }

  #renderAggregate({ name, labels, count, sum, sumOfSquares, min, max }: Aggregate): unknown {
    const mean = count === 0 ? 0 : sum / count;
    const variance = count > 1 ? Math.max(0, (sumOfSquares - sum * mean) / (count - 1)) : 0;
    return {
      Name: name,
      Count: count,
      Rate: sum / (INTERVAL_MS / 1000),
      Sum: sum,
      Min: min,
      Max: max,
      Mean: mean,
      Stddev: Math.sqrt(variance),
      Labels: this.#labels(labels),
    };
  }
}

const NONE: Labels = {};
const ALL: SeriesFilter = () => true;

/** The times between probes, in milliseconds. */
function probes({ count, min, max, mean, stddev }: Histogram): Aggregate {
  const name = "steppe.runtime.event_loop_probe_ms";
  // An empty histogram has no meaningful values.
  if (count === 0) return { name, labels: NONE, count: 1, sum: 0, sumOfSquares: 0, min: 0, max: 0 };
  const [meanMs, deviationMs] = [mean / NS_PER_MS, stddev / NS_PER_MS];
  const sumOfSquares = deviationMs ** 2 * (count - 1) + count * meanMs ** 2;
  return { name, labels: NONE, count, sum: meanMs * count, sumOfSquares, min: min / NS_PER_MS, max: max / NS_PER_MS };
}

/** Memoizes a function of labels for one report, because several series share one labels object. */
function memoize<T>(make: (labels: Labels) => T): (labels: Labels) => T {
  const cache = new Map<Labels, T>();
  return (labels) => {
    let known = cache.get(labels);
    if (known === undefined) cache.set(labels, (known = make(labels)));
    return known;
  };
}

function seriesKey(name: string, labels: Labels): string {
  if (labels === NONE) return name;
  return `${name}|${Object.keys(labels)
    .sort()
    .map((label) => `${label}=${labels[label]}`)
    .join("|")}`;
}

const exposedName = (name: MetricName): string => name.replace(/[^a-zA-Z0-9_]/g, "_");

const heading = (name: MetricName): string =>
  `# HELP ${exposedName(name)} ${describeMetric(METRICS[name])}\n# TYPE ${exposedName(name)} ${METRICS[name].kind}\n`;

/** Prometheus' way to write labels: `{name="value"}` with backslashes, quotes and newlines escaped. */
function exposition(labels: Labels): string {
  const pairs = Object.entries(labels).map(([name, value]) => `${name}="${value.replace(/[\\"\n]/g, escapeOne)}"`);
  return `{${pairs.join(",")}}`;
}

const escapeOne = (character: string): string => (character === "\n" ? "\\n" : `\\${character}`);

/** Groups series by name, because Prometheus needs all series of a metric together. */
function* groupByName(series: Iterable<LabelledGauge>): Generator<void, Map<MetricName, LabelledGauge[]>> {
  const groups = new Map<MetricName, LabelledGauge[]>();
  for (const value of series) {
    appendTo(groups, value.name, value);
    yield;
  }
  return groups;
}

function newInterval(startedMs: number): Interval {
  return { startedMs, counters: new Map(), samples: new Map() };
}

function add(aggregates: Map<string, Aggregate>, key: string, name: MetricName, labels: Labels, value: number): void {
  const aggregate = aggregates.get(key);
  if (aggregate === undefined) {
    aggregates.set(key, { name, labels, count: 1, sum: value, sumOfSquares: value * value, min: value, max: value });
    return;
  }
  aggregate.count++;
  aggregate.sum += value;
  aggregate.sumOfSquares += value * value;
  if (value < aggregate.min) aggregate.min = value;
  if (value > aggregate.max) aggregate.max = value;
}
