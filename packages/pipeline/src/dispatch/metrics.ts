import type { MetricName } from "@steppe/structs";

import type { Identity } from "../messages/access.js";
import type { ApiRequest } from "../messages/api-message.js";
import { JSON_TYPE, wantsPretty } from "../messages/response.js";
import { slicedJson } from "../messages/sliced-json.js";

/** Of Prometheus' text: what is no letter, digit or underscore in a name is an underscore. */
const PROMETHEUS_TYPE = "text/plain; version=0.0.4; charset=utf-8; escaping=underscores";

/** What the server counts and measures: every name is declared in METRICS. */
export interface Metrics {
  increment(name: MetricName, count?: number, labels?: Readonly<Record<string, string>>): void;
  gauge(name: MetricName, value: number, labels?: Readonly<Record<string, string>>): void;
  /** The answer of `/v1/metrics`: Gauges, Points, Counters, Samples, Timestamp. All series, unless told which. */
  summary(shows?: ShowsSeries): Promise<Readonly<Record<string, unknown>>>;
  /** The same in Prometheus' text format. */
  prometheus(shows?: ShowsSeries): Promise<Buffer>;
}

/** Whether somebody may see what is counted under these labels. */
export type ShowsSeries = (labels: Readonly<Record<string, string>>) => boolean;

/** What everybody may see of an agent: nothing of a job, an allocation or a task. */
export const ofNoJob: ShowsSeries = ({ namespace, job, alloc_id: allocation }) =>
  namespace === undefined && job === undefined && allocation === undefined;

/** Who may read agents sees everything; others what is of no job, and of those jobs that they may read. */
export function seriesFor(identity: Pick<Identity, "allows">): ShowsSeries | undefined {
  if (identity.allows("agent:read")) return undefined;
  return (labels) => ofNoJob(labels) || identity.allows("read-job", labels["namespace"] ?? "");
}

/** What an agent counts and measures, in the `format` that is asked for. */
export async function shownMetrics(
  metrics: Pick<Metrics, "summary" | "prometheus">,
  request: ApiRequest,
  shows?: ShowsSeries,
): Promise<{ readonly bytes: Buffer; readonly contentType: string }> {
  if (request.query.get("format") === "prometheus")
    return { bytes: await metrics.prometheus(shows), contentType: PROMETHEUS_TYPE };
  return { bytes: await slicedJson(await metrics.summary(shows), wantsPretty(request)), contentType: JSON_TYPE };
}
