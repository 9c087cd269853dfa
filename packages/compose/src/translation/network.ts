import { CLUSTER_MODE, LOOPBACK_NETWORK, PRIVATE_NETWORK } from "@steppe/structs";

import type { KeyPath } from "../model/load-project.js";
import { printable, quoted } from "../model/problems.js";
import { type Context, type GroupInput, type Subject, withoutEmpty } from "./context.js";
import type { Unit } from "./roles.js";

type Network = NonNullable<GroupInput["Networks"]>[number];

/** `published` is 0 for a port that the scheduler chooses. */
interface PortRange {
  readonly published: number;
  readonly target: number;
  /** The `host_network`. Without one the port is open on all addresses. */
  readonly network: string | undefined;
  count: number;
}

const HOST_NAME = /^(?![\d.]+$)\w[\w.-]{0,251}$/;
const ALIASES_MAX = 32;
const PORTS_MAX = 2000;
const INGRESS_PORTS: readonly number[] = [80, 443];

/** Warns once for the project of networks that keep services apart, and refuses those of a node's own segment. */
export function checkNetworks({ project, loaded, report }: Context): void {
  for (const [name, { driver = "" }] of Object.entries(project.networks ?? {}))
    if (driver === "macvlan" || driver === "ipvlan")
      report.refuse(
        loaded.locate(["networks", name, "driver"]),
        `networks.${printable(name)}: ${driver} cannot work on several machines. Publish the services' ports.`,
      );
  const joined = Object.values(project.services).flatMap(({ networks }) => (networks ? [Object.keys(networks)] : []));
  if (joined.some((own) => joined.some((other) => !own.some((name) => other.includes(name)))))
    report.warn(
      loaded.locate(["networks"]),
      "`networks` do not separate services: all of a namespace reach each other.",
    );
}

/** The further names of each unit. A name that two would have goes to the first. */
export function aliasesOf(units: readonly Unit[]): Map<Unit, string[]> {
  const subjects = units.flatMap(({ members }) => members);
  const owners = new Map<string, Unit>();
  for (const unit of units)
    for (const subject of unit.members) {
      if (owners.has(subject.name.toLowerCase()))
        subject.refuse([], "another service has this name, apart from its case.");
      owners.set(subject.name.toLowerCase(), unit);
    }
  return new Map(
    units.map((unit) => {
      const aliases = new Map<string, string>();
      for (const subject of unit.members)
        for (const [alias, path] of wantedNames(subject, subjects)) {
          const key = alias.toLowerCase();
          if (key === unit.name.toLowerCase() || aliases.has(key)) continue;
          if ((owners.get(key) ?? unit) !== unit)
            subject.warn(path, `the name ${quoted(alias)} leads to another service.`);
          else if (!HOST_NAME.test(alias) || aliases.size === ALIASES_MAX)
            subject.warn(path, `the name ${quoted(alias)} does not resolve.`);
          else {
            owners.set(key, unit);
            aliases.set(key, alias);
          }
        }
      return [unit, [...aliases.values()].sort()];
    }),
  );
}

function* wantedNames(
  { name, service, image, replicas, context }: Subject,
  all: readonly Subject[],
): Generator<[string, KeyPath]> {
  yield [name, []];
  for (const key of ["container_name", "hostname"] as const) if (service[key]) yield [service[key], [key]];
  for (const [network, settings] of Object.entries(service.networks ?? {}))
    for (const alias of settings?.aliases ?? []) yield [alias, ["networks", network, "aliases"]];
  for (const link of all.flatMap((other) => other.service.links ?? []))
    if (link.startsWith(`${name}:`)) yield [link.slice(name.length + 1), []];
  // The name that Compose gives the container.
  if (image && replicas === 1 && !service.container_name) yield [`${context.project.name}-${name}-1`, []];
}

/** `httpsPorts` are the ports behind the unit's `x-https`. */
export function networkOf(unit: Unit, aliases: readonly string[], httpsPorts: readonly number[]): Network {
  const { owner } = unit;
  const { network_mode: mode = "", hostname, dns, dns_search, dns_opt } = owner.service;
  const DNS = withoutEmpty<NonNullable<Network["DNS"]>>({ Servers: dns, Searches: dns_search, Options: dns_opt });
  for (const joined of unit.members.slice(1))
    for (const key of ["ports", "hostname", "dns", "dns_search", "dns_opt"] as const)
      if (joined.service[key]) joined.warn([key], `\`${key}\` has no effect: give it to ${quoted(owner.name)}.`);
  if (mode === "host" && owner.service["x-ports"] !== undefined)
    owner.refuse(["x-ports"], "with `network_mode: host` the program chooses its addresses. Remove one of the two.");
  if (mode === "host" || mode === "none") {
    for (const key of ["ports", "hostname"] as const)
      if (owner.service[key]) owner.warn([key], `\`${key}\` has no effect with \`network_mode: ${mode}\`.`);
    if (mode === "none") return { Mode: mode };
    owner.warn(
      ["network_mode"],
      "in the node's network it cannot call services by their names, nor be called by its own.",
    );
    const ReservedPorts = httpsPorts.map((port) => ({ Label: `p${port}`, Value: port }));
    return withoutEmpty<Network>({ Mode: mode, DNS, ReservedPorts });
  }
  if (mode.startsWith("container:"))
    owner.refuse(["network_mode"], "`container:` cannot work on several machines. Name a service of this file.");
  else if (!/^(|bridge|default|service:.*)$/.test(mode))
    owner.warn(["network_mode"], "`network_mode` has no effect. All services share one network.");
  const ports = portRanges(owner, httpsPorts.length > 0).map(({ published, target, network, count }) => ({
    Label: `${published ? "p" : "to"}${published || target}`,
    To: target,
    ...(published > 0 && { Value: published }),
    ...(network && { HostNetwork: network }),
    ...(count > 1 && { Count: count }),
  }));
  return withoutEmpty<Network>({
    Mode: CLUSTER_MODE,
    Hostname: hostname,
    Aliases: [...aliases],
    SearchJob: unit.runsOnce ? owner.context.project.name : undefined,
    DNS,
    ReservedPorts: ports.filter(({ Value }) => Value),
    DynamicPorts: ports.filter(({ Value }) => !Value),
  });
}

/** The network of the ports that name no address. */
function defaultNetworkOf(subject: Subject): string | undefined {
  const written = subject.service["x-ports"];
  if (written !== undefined && written !== "private") subject.refuse(["x-ports"], "`x-ports` can only be `private`.");
  return written === undefined ? undefined : PRIVATE_NETWORK;
}

/** A job's port is open for both TCP and UDP, so the two entries that a file has for that become one. */
function portRanges(subject: Subject, hasHttps: boolean): PortRange[] {
  const ports = new Map<string, PortRange>();
  const usualNetwork = defaultNetworkOf(subject);
  for (const [index, { target, published: text = "", host_ip: address = "", protocol }] of (
    subject.service.ports ?? []
  ).entries()) {
    const path = ["ports", index];
    const isLoopback = address.startsWith("127.") || address === "::1";
    const network = isLoopback ? LOOPBACK_NETWORK : address === "" ? usualNetwork : undefined;
    const published = /^\d+$/.test(text) ? Number(text) : 0;
    const key = published ? String(published) : `to ${target}`;
    const other = ports.get(key);
    if (!target || protocol === "sctp") subject.refuse(path, "a port must be one of TCP or UDP, from 1 to 65535.");
    else if (!isLoopback && !["", "0.0.0.0", "::"].includes(address))
      subject.refuse(
        path,
        `${printable(address)} is the address of one machine. Use 127.0.0.1, or leave it out and add \`x-ports: private\`.`,
      );
    else if (other && (other.target !== target || other.network !== network))
      subject.refuse(
        path,
        `the port ${published || target} is published twice, in different ways. TCP and UDP share a port.`,
      );
    else if (hasHttps && INGRESS_PORTS.includes(published))
      subject.warn(path, `the port ${published} is not published, because the ingress has it for \`x-https\`.`);
    else ports.set(key, { published, target, network, count: 1 });
    if (text.includes("-"))
      subject.warn(path, `the scheduler chooses the port, which may lie outside ${printable(text)}.`);
  }
  if (ports.size > PORTS_MAX)
    subject.refuse(["ports"], `it publishes more than ${PORTS_MAX} ports. Use \`network_mode: host\`.`);
  if (subject.replicas > 1 && [...ports.values()].some(({ published }) => published))
    subject.warn(["ports"], `each of its ${subject.replicas} copies needs a node of its own, for its published port.`);
  const ranges: PortRange[] = [];
  for (const port of [...ports.values()].sort((a, b) => a.published - b.published || a.target - b.target)) {
    const last = ranges.at(-1);
    const follows = last?.published && last.network === port.network && last.published + last.count === port.published;
    if (follows && last.target + last.count === port.target) last.count++;
    else ranges.push(port);
  }
  return ranges;
}
