// Old versions of Nomad answer a path that they do not know in many ways: with 404, with an empty body, or with an
// error about an ID. So only what the servers' version has is asked for.
import type { ClusterApi } from "./clusters.js";
import { errors } from "./errors.js";

/** The minor version of Nomad 1 that introduced each kind of object. */
const SINCE: Readonly<Record<string, number>> = {
  role: 4,
  variable: 4,
  authMethod: 5,
  bindingRule: 5,
  pool: 6,
  volume: 10,
};
/** The first minor version with its own catalog of services, which the mirror and the switch use. */
const OLDEST = 3;

/** Whether the old cluster has this kind of object. */
export type NomadFeatures = (kind: string) => boolean;

interface ServerMembers {
  readonly ServerRegion?: string;
  readonly Members?: readonly { Status: string; Tags: Readonly<Record<string, string | undefined>> }[] | null;
}

/** Goes by the oldest server of the region, because any of them may answer. @throws if that is too old */
export async function readFeatures(api: ClusterApi): Promise<NomadFeatures> {
  const { ServerRegion, Members } = (await api.get<ServerMembers | null>("/v1/agent/members")) ?? {};
  const servers = (Members ?? []).filter(({ Status, Tags }) => Status === "alive" && Tags["region"] === ServerRegion);
  const minors = servers.map(({ Tags: { build = "", http_addr } }) => {
    const [major = 0, minor = 0] = build.split(".").map((part) => Number.parseInt(part, 10) || 0);
    // Only Steppe's servers have this tag, and their version numbers are their own.
    if (http_addr !== undefined || major > 1) return Infinity;
    if (major === 1 && minor >= OLDEST) return minor;
    throw errors.invalid({ reason: `${api.address} runs Nomad ${build}: upgrade it to 1.${OLDEST} or later` });
  });
  if (minors.length === 0) throw errors.invalid({ reason: `${api.address} lists no server of Nomad: check the URL` });
  return (kind) => minors.every((minor) => minor >= (SINCE[kind] ?? 0));
}
