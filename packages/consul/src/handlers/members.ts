import { type Member, regionsOf } from "@steppe/peers";
import type { ServerContext } from "@steppe/server-context";

import { CONSUL_API_VERSION } from "../catalog-names.js";

const STATUS: Readonly<Record<Member["status"], number>> = { alive: 1, left: 3, failed: 4 };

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
    ProtocolMin: 1,
    ProtocolMax: 5,
    ProtocolCur: 2,
    DelegateMin: 2,
    DelegateMax: 5,
    DelegateCur: 4,
  };
}

/** Strips the region from a member name, which has the form `NAME.REGION`. */
export function nodeNameOf(member: Pick<Member, "name" | "region">): string {
  const suffix = `.${member.region}`;
  return member.name.endsWith(suffix) ? member.name.slice(0, -suffix.length) : member.name;
}

/** The names of the other regions with known servers. */
export function otherRegions({ config, members }: Pick<ServerContext, "config" | "members">): string[] {
  return regionsOf(members).filter((region) => region !== config.region);
}

function splitPort(address: string): [string, string] {
  const colon = address.lastIndexOf(":");
  return [address.slice(0, colon).replace(/^\[|\]$/g, ""), address.slice(colon + 1)];
}

export const hostOf = (address: string): string => splitPort(address)[0];
export const portOf = (address: string): number => Number(splitPort(address)[1]);
