import { createInterface } from "node:readline";

import { sendLimitedRequest } from "@steppe/api";
import type { MetricSuffix } from "@steppe/structs";

import type { Gauge } from "../hook.js";
import { authorizationOf, OWN_URL } from "../../https/caddy-configuration.js";

const LIMITS = { timeoutMs: 5000, bytesMax: 256 * 1024 * 1024 };
/** `response` is the time until the header, which a WebSocket or a slow download does not lengthen. */
const DURATIONS = /^caddy_http_(response|request)_duration_seconds_(bucket|sum|count)\{(.*server="secure".*)\} (\S+)$/;

/** Caddy's counters for the domains in `namespaces`, summed over the methods. They restart at each reload. */
export async function readProxyMetrics(
  { password, LoopbackCertificate: ca }: { readonly password: string; readonly LoopbackCertificate: string },
  namespaces: ReadonlyMap<string, string>,
): Promise<Gauge[]> {
  const headers = { Authorization: authorizationOf(password) };
  const { body } = await sendLimitedRequest(new URL("metrics", OWN_URL), { ...LIMITS, headers, tls: { ca } });
  const sums = new Map<string, Gauge>();
  for await (const line of createInterface({ input: body })) {
    const [, histogram, part, labelText = "", valueText] = DURATIONS.exec(line) ?? [];
    if (histogram === undefined) continue;
    const label = (name: string): string => labelText.split(`,${name}="`, 2)[1]?.split('"', 1)[0] ?? "";
    const [domain, code] = [label("host"), /^code="(\d+)"/.exec(labelText)?.[1] ?? ""];
    const namespace = namespaces.get(domain);
    if (namespace === undefined) continue;
    const add = (suffix: MetricSuffix<"steppe.https.">, own: Gauge["labels"], value = Number(valueText)): void => {
      const key = [suffix, domain, ...Object.values(own)].join(" ");
      const labels = { domain, namespace, ...own };
      sums.set(key, { name: `steppe.https.${suffix}`, labels, value: value + (sums.get(key)?.value ?? 0) });
    };
    // Only the histogram of whole requests has those to which no instance has responded.
    if (histogram === "request" && part === "count") {
      add("requests", { code });
      add("errors", {}, code.startsWith("5") ? Number(valueText) : 0);
    }
    if (histogram === "response" && part === "sum") add("response_seconds_sum", {});
    if (histogram === "response" && part === "bucket") add("response_seconds_bucket", { le: label("le") });
  }
  return [...sums.values()];
}
