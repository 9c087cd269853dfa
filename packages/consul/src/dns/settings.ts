/** The options of the DNS interface. The defaults equal those of the agent's settings. */
export interface DnsOptions {
  readonly domain?: string;
  readonly nodeTtlMs?: number;
  /** By service; `*` for all others. */
  readonly serviceTtlMs?: Readonly<Record<string, number>>;
  /** Also omit instances with a warning. */
  readonly onlyPassing?: boolean;
  /** `host:port` of the name servers for other domains. */
  readonly recursors?: readonly string[];
  readonly recursorTimeoutMs?: number;
}

export interface DnsSettings {
  /** In lower case, without a dot at its end. */
  readonly domain: string;
  /** Seconds. */
  readonly nodeTtl: number;
  /** Seconds by service, in lower case; `*` for all others. */
  readonly serviceTtl: ReadonlyMap<string, number>;
  readonly onlyPassing: boolean;
  readonly recursors: readonly string[];
  readonly recursorTimeoutMs: number;
}

/** RFC 2181 8. */
const TTL_SECONDS_MAX = 2 ** 31 - 1;

/** Times to live are whole seconds (RFC 1035 3.2.1). */
export const wholeSeconds = (ms: number): number => Math.min(TTL_SECONDS_MAX, Math.max(0, Math.floor(ms / 1000)));

/** Normalizes the options: lower-case names, and TTLs in seconds. */
export function dnsSettings(options: DnsOptions): DnsSettings {
  const { domain = "consul", nodeTtlMs = 0, serviceTtlMs = {}, onlyPassing = false } = options;
  return {
    domain: domain.toLowerCase().replace(/\.$/, ""),
    nodeTtl: wholeSeconds(nodeTtlMs),
    serviceTtl: new Map(Object.entries(serviceTtlMs).map(([name, ms]) => [name.toLowerCase(), wholeSeconds(ms)])),
    onlyPassing,
    recursors: options.recursors ?? [],
    recursorTimeoutMs: options.recursorTimeoutMs ?? 2000,
  };
}
