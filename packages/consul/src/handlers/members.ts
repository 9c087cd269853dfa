import { type Member, regionsOf } from "@steppe/peers";
import type { ServerContext } from "@steppe/server-context";
import { isUnreachableNode, type Node } from "@steppe/structs";

import { CONSUL_API_VERSION } from "../catalog-names.js";

const STATUS: Readonly<Record<Member["status"], number>> = { alive: 1, left: 3, failed: 4 };

const PROTOCOLS = { ProtocolMin: 1, ProtocolMax: 5, ProtocolCur: 2, DelegateMin: 2, DelegateMax: 5, DelegateCur: 4 };

interface ListedMember {
  /** The name in the catalog, to which ACL rules apply. */
  readonly node: string;
  readonly view: Record<string, unknown>;
}

/** Consul's WAN pool has the servers of all regions, as `NAME.REGION`. Its LAN pool has all agents of this region. */
export function listMembers({ config, members, state }: ServerContext, wan: boolean): ListedMember[] {
  const servers = members.members().filter(({ region }) => wan || region === config.region);
  const listed = new Map<string, ListedMember>();
  for (const node of wan ? [] : state.scan("nodes"))
    // A reinstalled machine has the name of its old node, which is down.
    if (!isUnreachableNode(node) || !listed.has(node.Name))
      listed.set(node.Name, { node: node.Name, view: nodeAgentView(node, config.region) });
  for (const server of servers) {
    const node = nodeNameOf(server);
    const Name = wan ? `${node}.${server.region}` : node;
    listed.set(Name, { node, view: { ...memberView(server), Name } });
  }
  return [...listed.values()];
}

/** The counts of `consul info`. */
export function countMembers(members: readonly ListedMember[]): Record<string, string> {
  const count = (status: number): string => String(members.filter(({ view }) => view["Status"] === status).length);
  return { members: String(members.length), failed: count(STATUS.failed), left: count(STATUS.left) };
}

/** Node agents do not gossip, so their address is that of their HTTP API, and their status comes from heartbeats. */
function nodeAgentView({ ID, Name, HTTPAddr, Status }: Node, region: string): Record<string, unknown> {
  const lost = isUnreachableNode({ Status });
  return {
    Name,
    Addr: hostOf(HTTPAddr),
    Port: portOf(HTTPAddr),
    Tags: { role: "node", dc: region, id: ID, build: `${CONSUL_API_VERSION}:`, vsn: "2", vsn_min: "2", vsn_max: "3" },
    Status: lost ? STATUS.failed : STATUS.alive,
    ...PROTOCOLS,
  };
}

/** A server in the format of a member of Consul's gossip pool. */
export function memberView(member: Member): Record<string, unknown> {
  const [address = "", port = "0"] = splitPort(member.serfAddress);
  const [, rpcPort = "0"] = splitPort(member.rpcAddress);
  return {
    Name: nodeNameOf(member),
    Addr: address,
    Port: Number(port),
    Tags: {
      role: "consul",
      dc: member.region,
      id: member.id,
      port: rpcPort,
      build: `${CONSUL_API_VERSION}:${member.build}`,
      raft_vsn: "3",
      vsn: "2",
      vsn_min: "2",
      vsn_max: "3",
      ...(member.expect > 0 ? { expect: String(member.expect) } : {}),
    },
    Status: STATUS[member.status],
    ...PROTOCOLS,
  };
}

/** Strips the region from a member name, which has the form `NAME.REGION`. */
export function nodeNameOf(member: Pick<Member, "name" | "region">): string {
  const suffix = `.${member.region}`;
  return member.name.endsWith(suffix) ? member.name.slice(0, -suffix.length) : member.name;
}

/** The names of the other regions with known servers. */
export function otherRegions({
  config,
  members,
  state,
}: Pick<ServerContext, "config" | "members" | "state">): string[] {
  return regionsOf(members, state).filter((region) => region !== config.region);
}

function splitPort(address: string): [string, string] {
  const colon = address.lastIndexOf(":");
  return [address.slice(0, colon).replace(/^\[|\]$/g, ""), address.slice(colon + 1)];
}

export const hostOf = (address: string): string => splitPort(address)[0];
export const portOf = (address: string): number => Number(splitPort(address)[1]);
