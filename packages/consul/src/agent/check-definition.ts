import type { Http2Probe, TlsProbe } from "@steppe/probes";

import { errors } from "../errors.js";
import type { Fields } from "../fields.js";
import { statusOf } from "../handlers/catalog-rows.js";

/** What a check looks at; one of these. */
export type CheckType =
  ("http" | "tcp" | "udp" | "ttl" | "script" | "grpc" | "alias" | "docker" | "maintenance") | ("h2ping" | "os_service");

/** A check as it was asked for. */
export interface CheckDefinition {
  readonly id: string;
  readonly name: string;
  readonly type: CheckType;
  /** Empty for a check of the node. */
  readonly serviceID: string;
  readonly notes: string;
  /** What it starts as; critical unless told. */
  readonly status?: string;
  /** As they were written, for the catalog. */
  readonly interval?: string;
  readonly timeout?: string;
  readonly intervalMs?: number;
  readonly timeoutMs?: number;
  readonly ttlMs?: number;
  readonly deregisterCriticalAfterMs?: number;
  readonly successBeforePassing: number;
  /** Absent in registrations of before there was this: then as many as before critical. */
  readonly failuresBeforeWarning?: number;
  readonly failuresBeforeCritical: number;
  readonly outputBytesMax: number;
  readonly http?: {
    readonly url: string;
    readonly method: string;
    readonly header: Readonly<Record<string, readonly string[]>>;
    readonly body: string;
    readonly tlsSkipVerify: boolean;
    readonly tlsServerName?: string;
    /** Absent in registrations of before there was this. */
    readonly disableRedirects?: boolean;
  };
  /** `host:port`. */
  readonly tcp?: string;
  /** Where a TCP connection is to be a TLS one. */
  readonly tcpTls?: TlsProbe;
  /** `host:port`. */
  readonly udp?: string;
  /** `host:port[/service]`. */
  readonly grpc?: { readonly address: string; readonly tls: boolean } & TlsProbe;
  readonly http2?: Http2Probe;
  /** The unit of the system's own manager of services. */
  readonly osService?: string;
  /** A program and its arguments; inside a container where one is named. */
  readonly args?: readonly string[];
  readonly dockerContainerID?: string;
  readonly alias?: { readonly node: string; readonly service: string };
}

const TIMEOUT_DEFAULT_MS = 10_000;
/** Who asks for less gets this. */
const INTERVAL_MIN_MS = 1000;
const OUTPUT_BYTES = 4096;
/** An application that starts again is away for a while: nobody means that its service should go for good. */
const DEREGISTER_MIN_MS = 60_000;

/**
 * Reads a check. `fallbackId` and `fallbackName` are for checks that come with a service.
 * @throws `invalidCheck`, `missingCheck`
 */
export function parseCheck(
  fields: Fields,
  serviceID: string,
  fallbackId: string,
  fallbackName: string,
): CheckDefinition {
  const name = fields.text("Name") || fallbackName;
  const id = fields.text("CheckID") || fields.text("ID") || fallbackId || name;
  if (id === "") throw errors.missingCheck();
  const what = target(fields);
  const intervalMs = fields.durationNs("Interval") / 1e6;
  const periodic = what.type !== "ttl" && what.type !== "alias";
  if (periodic && intervalMs <= 0) throw errors.invalidCheck({ reason: `check ${id} needs an Interval, such as 10s` });
  const status = fields.text("Status");
  const deregisterMs = fields.durationNs("DeregisterCriticalServiceAfter") / 1e6;
  const failuresBeforeCritical = fields.number("FailuresBeforeCritical");
  return {
    id,
    name,
    serviceID,
    notes: fields.text("Notes"),
    ...what,
    ...(status === "" ? {} : { status: statusOf(status, "") }),
    ...(periodic ? { interval: text(fields, "Interval"), timeout: text(fields, "Timeout") } : {}),
    ...(periodic ? { intervalMs: Math.max(intervalMs, INTERVAL_MIN_MS) } : {}),
    ...(periodic ? { timeoutMs: fields.durationNs("Timeout") / 1e6 || TIMEOUT_DEFAULT_MS } : {}),
    ...(deregisterMs > 0 ? { deregisterCriticalAfterMs: Math.max(deregisterMs, DEREGISTER_MIN_MS) } : {}),
    successBeforePassing: fields.number("SuccessBeforePassing"),
    failuresBeforeWarning: fields.number("FailuresBeforeWarning") || failuresBeforeCritical,
    failuresBeforeCritical,
    outputBytesMax: fields.number("OutputMaxSize") || OUTPUT_BYTES,
  };
}

function text(fields: Fields, name: string): string {
  const value = fields.raw(name);
  return typeof value === "string" ? value : "";
}

type Target = Pick<
  CheckDefinition,
  | ("type" | "http" | "tcp" | "tcpTls" | "udp" | "grpc" | "http2" | "osService")
  | ("args" | "dockerContainerID" | "alias" | "ttlMs")
>;

const TYPES = "HTTP, TCP, UDP, GRPC, H2PING, OSService, Args, DockerContainerID, AliasService and TTL";

/** What the check looks at. @throws `invalidCheck` */
function target(fields: Fields): Target {
  if (fields.text("HTTP") !== "") return httpTarget(fields);
  const network = networkTarget(fields);
  if (network !== undefined) return network;
  if (fields.text("OSService") !== "") return { type: "os_service", osService: fields.text("OSService") };
  const args = fields.has("ScriptArgs") ? fields.texts("ScriptArgs") : fields.texts("Args");
  if (fields.text("DockerContainerID") !== "")
    return { type: "docker", dockerContainerID: fields.text("DockerContainerID"), args };
  if (args.length > 0) return { type: "script", args };
  if (fields.text("AliasService") !== "" || fields.text("AliasNode") !== "")
    return { type: "alias", alias: { node: fields.text("AliasNode"), service: fields.text("AliasService") } };
  const ttlMs = fields.durationNs("TTL") / 1e6;
  if (ttlMs > 0) return { type: "ttl", ttlMs };
  throw errors.invalidCheck({ reason: `it needs one of ${TYPES}` });
}

const tlsOf = (fields: Fields): TlsProbe => ({
  tlsSkipVerify: fields.bool("TLSSkipVerify"),
  tlsServerName: fields.text("TLSServerName"),
});

/** What is known by an address. */
function networkTarget(fields: Fields): Target | undefined {
  const [tcp, udp, grpc, ping] = ["TCP", "UDP", "GRPC", "H2PING"].map((name) => fields.text(name));
  if (tcp) return { type: "tcp", tcp, ...(fields.bool("TCPUseTLS") ? { tcpTls: tlsOf(fields) } : {}) };
  if (udp) return { type: "udp", udp };
  if (grpc) return { type: "grpc", grpc: { address: grpc, tls: fields.bool("GRPCUseTLS"), ...tlsOf(fields) } };
  if (!ping) return undefined;
  const tls = !fields.has("H2PingUseTLS") || fields.bool("H2PingUseTLS");
  return { type: "h2ping", http2: { address: ping, tls, ...tlsOf(fields) } };
}

function httpTarget(fields: Fields): Target {
  const url = fields.text("HTTP");
  if (!URL.canParse(url) || !/^https?:/.test(url))
    throw errors.invalidCheck({ reason: `HTTP must be an http or https address, not ${url}` });
  const header = (fields.raw("Header") ?? {}) as Record<string, readonly string[]>;
  return {
    type: "http",
    http: {
      url,
      header,
      method: fields.text("Method") || "GET",
      body: fields.text("Body"),
      tlsSkipVerify: fields.bool("TLSSkipVerify"),
      tlsServerName: fields.text("TLSServerName"),
      disableRedirects: fields.bool("DisableRedirects"),
    },
  };
}
