import type { MetricName } from "@steppe/structs";

import type { Identity } from "../messages/access.js";
import type { ApiRequest } from "../messages/api-message.js";
import { JSON_TYPE, wantsPretty } from "../messages/response.js";
import { slicedJson } from "../messages/sliced-json.js";

/** Prometheus' text format. Characters other than letters and digits in a name become underscores. */
const PROMETHEUS_TYPE = "text/plain; version=0.0.4; charset=utf-8; escaping=underscores";

/** The agent's metrics. Every name is declared in `METRICS`. */
export interface Metrics {
  increment(name: MetricName, count?: number, labels?: Readonly<Record<string, string>>): void;
  gauge(name: MetricName, value: number, labels?: Readonly<Record<string, string>>): void;
  /** Records one value of a timer. */
  sample(name: MetricName, ms: number): void;
  /**
   * The JSON of `/v1/metrics`: Gauges, Points, Counters, Samples and Timestamp. Without a filter, it has all series.
   */
  summary(filter?: SeriesFilter): Promise<Readonly<Record<string, unknown>>>;
  /** The same metrics in Prometheus' text format. */
  prometheus(filter?: SeriesFilter): Promise<Buffer>;
}

/** Whether the caller may see the series with these labels. */
export type SeriesFilter = (labels: Readonly<Record<string, string>>) => boolean;

/** Selects the series that any caller may see: those that do not concern a job, an allocation or a task. */
export const isPublicSeries: SeriesFilter = ({ namespace, job, alloc_id: allocation }) =>
  namespace === undefined && job === undefined && allocation === undefined;

/** A caller with `agent:read` sees all series. Others see the public ones and those of the jobs that they may read. */
export function seriesFilterFor(identity: Pick<Identity, "allows">): SeriesFilter | undefined {
  if (identity.allows("agent:read")) return undefined;
  return (labels) => isPublicSeries(labels) || identity.allows("read-job", labels["namespace"] ?? "");
}

/** Renders an agent's metrics in the requested `format`. */
export async function renderMetrics(
  metrics: Pick<Metrics, "summary" | "prometheus">,
  request: ApiRequest,
  filter?: SeriesFilter,
): Promise<{ readonly bytes: Buffer; readonly contentType: string }> {
  if (request.query.get("format") === "prometheus")
    return { bytes: await metrics.prometheus(filter), contentType: PROMETHEUS_TYPE };
  return { bytes: await slicedJson(await metrics.summary(filter), wantsPretty(request)), contentType: JSON_TYPE };
}
