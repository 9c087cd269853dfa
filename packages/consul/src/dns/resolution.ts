import { isIP, isIPv4, isIPv6 } from "node:net";

import { NS_PER_MS, parseDuration, type Random, shuffle } from "@steppe/shared";
import { CheckStatus, type Node, reachesCatalogInstance, type VirtualAddress } from "@steppe/structs";
import type { Answer, RecordType } from "dns-packet";

import { CONSUL_SERVICE } from "../catalog-names.js";
import type { ExecutedQuery, InstanceView } from "../handlers/services/prepared-queries.js";
import { addressName, datacenterOfParent, type DnsLookup, isDnsName, parseName } from "./names.js";
import type { Recursors } from "./recursors.js";
import { type DnsSettings, wholeSeconds } from "./settings.js";

/** Sends a GET request to this agent's HTTP API, with its default token. */
export type GetJson = (url: string) => Promise<{ readonly status: number; readonly data: unknown }>;

/** The node of this agent, if it has one. Names resolve to no address of another node that this one has itself. */
export type OwnNode = () => Node | undefined;

export type ResponseCode = "NOERROR" | "SERVFAIL" | "NXDOMAIN";

export interface Resolution {
  readonly code: ResponseCode;
  readonly answers: Answer[];
  readonly additionals: Answer[];
}

const emptyResolution = (code: ResponseCode): Resolution => ({ code, answers: [], additionals: [] });

/** The maximum number of aliases that one query follows, in a chain or as the targets of SRV records. */
const ALIASES_MAX = 16;

interface Found {
  readonly instances: readonly InstanceView[];
  readonly datacenter: string;
  readonly ttlSeconds: number;
}

/** Answers DNS questions from the catalog, with healthy instances only, in random order. */
export class DnsResolution {
  readonly #getJson: GetJson;
  readonly #settings: DnsSettings;
  readonly #region: string;
  readonly #random: Random;
  readonly #recursors: Recursors | undefined;
  readonly #ownNode: OwnNode | undefined;

  constructor(options: {
    getJson: GetJson;
    settings: DnsSettings;
    region: string;
    random: Random;
    recursors?: Recursors | undefined;
    ownNode?: OwnNode | undefined;
  }) {
    this.#ownNode = options.ownNode;
    this.#recursors = options.recursors;
    this.#getJson = options.getJson;
    this.#settings = options.settings;
    this.#region = options.region;
    this.#random = options.random;
  }

  /** Stub resolvers do not follow aliases, so a server follows them (RFC 1034 4.3.2). */
  async resolve(name: string, type: RecordType | "ANY", lookup: DnsLookup): Promise<Resolution> {
    const { code, answers, additionals } = await this.#resolveName(name, type, lookup);
    const visited = new Set([canonicalName(name)]);
    if (type === "A" || type === "AAAA")
      return { code, answers: [...answers, ...(await this.#follow(aliasIn(answers), type, visited))], additionals };
    const known = new Set(additionals.map((record) => record.name));
    const targets = answers.flatMap((one) =>
      one.type === "SRV" && !known.has(one.data.target) ? one.data.target : [],
    );
    for (const target of targets)
      for (const record of await this.#follow(target, "ANY", visited)) additionals.push(record);
    return { code, answers, additionals };
  }

  /** The address records of a name, preceded by the aliases that lead to them. */
  async #follow(alias: string | undefined, type: "A" | "AAAA" | "ANY", visited: Set<string>): Promise<Answer[]> {
    if (alias === undefined || visited.has(canonicalName(alias)) || visited.size > ALIASES_MAX) return [];
    const lookup = parseName(alias, this.#settings.domain);
    if (lookup === undefined && this.#recursors === undefined) return [];
    visited.add(canonicalName(alias));
    if (lookup === undefined) return (await this.#recursors?.addressesOf(alias, type === "ANY" ? "A" : type)) ?? [];
    const { answers } = await this.#resolveName(alias, type, lookup);
    const records = answers.filter((one) => one.type === "A" || one.type === "AAAA" || one.type === "CNAME");
    return [...records, ...(await this.#follow(aliasIn(records), type, visited))];
  }

  async #resolveName(name: string, type: RecordType | "ANY", queried: DnsLookup): Promise<Resolution> {
    const lookup = await this.#withCanonicalRegion(queried);
    switch (lookup.kind) {
      case "none":
        return emptyResolution((await this.#hasNamesBelow(name)) ? "NOERROR" : "NXDOMAIN");
      case "apex":
        return type === "NS" || type === "ANY" ? this.#nameServers(name) : emptyResolution("NOERROR");
      case "address":
        return { ...emptyResolution("NOERROR"), answers: addressRecords(name, lookup.address, type, 0) };
      case "node":
        return this.#node(name, type, lookup);
      case "reverse":
        return type === "PTR" || type === "ANY" ? this.#nodesAt(name, lookup.address) : emptyResolution("NOERROR");
      case "virtual":
        return this.#virtual(name, type, lookup);
      case "service":
      case "connect":
      case "ingress":
        return this.#instances(name, type, await this.#service(lookup));
      case "query":
        return this.#instances(name, type, await this.#query(lookup));
    }
  }

  /**
   * Restores the case of the lookup's region. An unknown region gives NXDOMAIN, so that resolvers do not try another
   * server.
   */
  async #withCanonicalRegion(lookup: DnsLookup): Promise<DnsLookup> {
    if (!("datacenter" in lookup)) return lookup;
    const datacenter = await this.#findDatacenter(lookup.datacenter);
    return datacenter === undefined ? { kind: "none" } : { ...lookup, datacenter };
  }

  async #findDatacenter(name: string): Promise<string | undefined> {
    if (name === "" || name === this.#region) return name;
    const { status, data } = await this.#getJson("/v1/catalog/datacenters?all-names");
    return status === 200 ? (data as readonly string[]).find((known) => known.toLowerCase() === name) : name;
  }

  /** NXDOMAIN would tell a caching resolver that no name below this one exists either (RFC 8020). */
  async #hasNamesBelow(name: string): Promise<boolean> {
    const datacenter = datacenterOfParent(name, this.#settings.domain);
    return datacenter !== undefined && (await this.#findDatacenter(datacenter)) !== undefined;
  }

  /** NS records for the servers, each of which can answer queries. */
  async #nameServers(name: string): Promise<Resolution> {
    const found = await this.#service({ kind: "service", service: CONSUL_SERVICE, tag: "", datacenter: "" });
    if (found === undefined) return emptyResolution("SERVFAIL");
    const { answers, additionals } = this.#srv(name, found);
    const targets = answers.flatMap((answer) => (answer.type === "SRV" ? [answer.data.target] : []));
    const records = targets.map((data): Answer => ({ name, type: "NS", class: "IN", ttl: 0, data }));
    return { code: "NOERROR", answers: records, additionals };
  }

  async #node(name: string, type: RecordType | "ANY", { node, datacenter }: Extract<DnsLookup, { kind: "node" }>) {
    const { status, data } = await this.#getJson(
      `/v1/catalog/node/${encodeURIComponent(node)}?${parameters(datacenter)}`,
    );
    if (status >= 500 || status === 429) return emptyResolution("SERVFAIL");
    const found = data as { readonly Node: InstanceView["Node"] } | null | undefined;
    if (status !== 200 || !found) return emptyResolution("NXDOMAIN");
    const { Address, Meta } = found.Node;
    const { nodeTtl: ttl } = this.#settings;
    // A CNAME excludes all other records (RFC 1034 3.6.2).
    const texts = (type === "TXT" || type === "ANY") && isIP(Address) !== 0 ? textRecords(name, Meta, ttl) : [];
    return { ...emptyResolution("NOERROR"), answers: [...addressRecords(name, Address, type, ttl), ...texts] };
  }

  async #virtual(name: string, type: RecordType | "ANY", lookup: Extract<DnsLookup, { kind: "virtual" }>) {
    const { service, datacenter } = lookup;
    const url = `/v1/connect/virtual-addresses?${parameters(datacenter)}&service=${encodeURIComponent(service)}`;
    const { status, data } = await this.#getJson(url);
    if (status !== 200) return emptyResolution("SERVFAIL");
    const [found] = data as readonly VirtualAddress[];
    if (found === undefined || service === "") return emptyResolution("NXDOMAIN");
    return { ...emptyResolution("NOERROR"), answers: addressRecords(name, found.Address, type, 0) };
  }

  /** The names of the nodes with that address. */
  async #nodesAt(name: string, address: string): Promise<Resolution> {
    const filter = encodeURIComponent(`Address == ${JSON.stringify(address)}`);
    const { status, data } = await this.#getJson(`/v1/catalog/nodes?${parameters("")}&filter=${filter}`);
    if (status !== 200) return emptyResolution("SERVFAIL");
    const nodes = data as readonly { readonly Node: string }[];
    const { domain, nodeTtl: ttl } = this.#settings;
    const names = nodes.map(({ Node }) => `${Node}.node.${this.#region}.${domain}`).filter(isDnsName);
    const answers = names.map((data): Answer => ({ name, type: "PTR", class: "IN", ttl, data }));
    return { ...emptyResolution(nodes.length === 0 ? "NXDOMAIN" : "NOERROR"), answers };
  }

  /** Returns undefined if the request to the catalog fails. */
  async #service(lookup: Extract<DnsLookup, { tag: string }>): Promise<Found | undefined> {
    const { kind, service, tag, datacenter } = lookup;
    const tagged = tag === "" ? "" : `&tag=${encodeURIComponent(tag)}`;
    const url = `/v1/health/${kind}/${encodeURIComponent(service)}?${parameters(datacenter)}${tagged}`;
    const { status, data } = await this.#getJson(url);
    if (status !== 200) return undefined;
    const ownName = `${service}.service.${this.#settings.domain}`;
    const instances = (data as readonly InstanceView[])
      .filter((instance) => this.#isHealthy(instance) && this.#isReachable(instance))
      // An instance that advertises its service's own name is reached at its node's address.
      .map((one) =>
        canonicalName(addressOf(one)) === ownName ? { ...one, Service: { ...one.Service, Address: "" } } : one,
      );
    const ttlSeconds = this.#settings.serviceTtl.get(service) ?? this.#settings.serviceTtl.get("*") ?? 0;
    return { instances: shuffle([...instances], this.#random), datacenter: datacenter || this.#region, ttlSeconds };
  }

  async #query(lookup: Extract<DnsLookup, { kind: "query" }>): Promise<Found | undefined> {
    const { query, datacenter } = lookup;
    const { status, data } = await this.#getJson(
      `/v1/query/${encodeURIComponent(query)}/execute?${parameters(datacenter)}`,
    );
    if (status === 404) return { instances: [], datacenter: "", ttlSeconds: 0 };
    if (status !== 200) return undefined;
    const { Nodes, Datacenter, DNS } = data as ExecutedQuery;
    return {
      instances: shuffle(
        Nodes.filter((instance) => this.#isReachable(instance)),
        this.#random,
      ),
      datacenter: Datacenter,
      ttlSeconds: wholeSeconds((parseDuration(DNS.TTL) ?? 0) / NS_PER_MS),
    };
  }

  #isReachable(instance: InstanceView): boolean {
    const node = this.#ownNode?.();
    return node === undefined || reachesCatalogInstance(node, instance);
  }

  #isHealthy({ Checks }: InstanceView): boolean {
    return Checks.every(({ Status }) =>
      this.#settings.onlyPassing ? Status === CheckStatus.passing : Status !== CheckStatus.critical,
    );
  }

  #instances(name: string, type: RecordType | "ANY", found: Found | undefined): Resolution {
    if (found === undefined) return emptyResolution("SERVFAIL");
    const { instances, ttlSeconds } = found;
    if (instances.length === 0) return emptyResolution("NXDOMAIN");
    if (type === "SRV") return this.#srv(name, found);
    const addresses = [...new Set(instances.map(addressOf))].filter((one) => isIP(one) !== 0 || isDnsName(one));
    const ipAddresses = addresses.filter((address) => isIP(address) !== 0);
    // A name has at most one CNAME, and none beside addresses (RFC 2181 10.1).
    const selected = ipAddresses.length > 0 ? ipAddresses : addresses.slice(0, 1);
    const answers = selected.flatMap((address) => addressRecords(name, address, type, ttlSeconds));
    return { ...emptyResolution("NOERROR"), answers };
  }

  #srv(name: string, { instances, datacenter, ttlSeconds }: Found): Resolution {
    const { domain } = this.#settings;
    // A record set has no duplicates (RFC 2181 5), even if one address and port is registered twice.
    const answers = new Map<string, Answer>();
    const additionals = new Map<string, Answer[]>();
    for (const instance of instances) {
      const { Node, Service, Checks } = instance;
      const warned = Checks.some(({ Status }) => Status === CheckStatus.warning);
      const address = addressOf(instance);
      const target = targetOf(Node, address, datacenter, domain);
      const weight = warned ? Service.Weights.Warning : Service.Weights.Passing;
      // The catalog takes any port and address. One instance that DNS cannot express must not hide the others.
      if (!isDnsName(target) || Service.Port !== toUint16(Service.Port)) continue;
      const data = { priority: 1, weight: toUint16(weight), port: Service.Port, target };
      answers.set(`${target}:${Service.Port}`, { name, type: "SRV", class: "IN", ttl: ttlSeconds, data });
      if (isIP(address) !== 0) additionals.set(target, addressRecords(target, address, "ANY", ttlSeconds));
    }
    return { code: "NOERROR", answers: [...answers.values()], additionals: [...additionals.values()].flat() };
  }
}

/** DNS uses stale reads, because a slightly outdated answer is better than none. */
const parameters = (datacenter: string): string =>
  datacenter === "" ? "stale=" : `stale=&dc=${encodeURIComponent(datacenter)}`;

const canonicalName = (name: string): string => name.toLowerCase().replace(/\.$/, "");

const aliasIn = (records: readonly Answer[]): string | undefined =>
  records.flatMap((record) => (record.type === "CNAME" ? record.data : []))[0];

const toUint16 = (value: number): number => Math.min(65_535, Math.max(0, Math.trunc(value)));

const addressOf = ({ Node, Service }: InstanceView): string => Service.Address || Node.Address;

/** The SRV target of an instance: its own host name, its node's name, or a name that encodes its address. */
function targetOf(node: InstanceView["Node"], address: string, datacenter: string, domain: string): string {
  if (isIP(address) === 0) return address;
  const nodeName = `${node.Node}.node.${datacenter}.${domain}`;
  return address === node.Address && isDnsName(nodeName) ? nodeName : addressName(address, datacenter, domain);
}

/** The A, AAAA or CNAME record for an address, or none if it does not match the queried type. */
function addressRecords(name: string, address: string, type: RecordType | "ANY", ttl: number): Answer[] {
  const common = { name, class: "IN", ttl, data: address } as const;
  const wants = (record: RecordType): boolean => type === record || type === "ANY";
  if (isIPv4(address)) return wants("A") ? [{ ...common, type: "A" }] : [];
  if (isIPv6(address)) return wants("AAAA") ? [{ ...common, type: "AAAA" }] : [];
  return isDnsName(address) && (wants("A") || wants("AAAA") || wants("CNAME")) ? [{ ...common, type: "CNAME" }] : [];
}

const TEXT_BYTES_MAX = 255;

/** A node's metadata as `key=value` TXT records (RFC 1464). Long values are split into strings of 255 bytes. */
function textRecords(name: string, meta: Readonly<Record<string, string>>, ttl: number): Answer[] {
  return Object.entries(meta).map(([key, value]) => {
    const text = key.startsWith(PLAIN_TEXT_PREFIX) ? value : `${key.replace(/[`=]/g, "`$&")}=${value}`;
    const bytes = Buffer.from(text);
    const pieces = [];
    for (let at = 0; at === 0 || at < bytes.length; at += TEXT_BYTES_MAX)
      pieces.push(bytes.subarray(at, at + TEXT_BYTES_MAX));
    return { name, type: "TXT", class: "IN", ttl, data: pieces };
  });
}

/** Metadata with this key prefix is returned without its key. Source: Consul's documentation, "DNS interface". */
const PLAIN_TEXT_PREFIX = "rfc1035-";
