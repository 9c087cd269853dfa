import type { Invocation } from "../invocation.js";
import { resolveId } from "./resolve.js";

/** Creates the token that authorizes a new node to register. */
export async function createIntroduction(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const token = await api.request("createIntroductionToken", {
    body: { NodeName: flags.text("node-name"), NodePool: flags.text("node-pool"), TTL: flags.text("ttl") },
  });
  if (!(await invocation.printed(token))) out.line(token.JWT);
  return 0;
}

/** Prints the claims of a node's identity. */
export async function showIdentity(invocation: Invocation): Promise<number> {
  const { api, out } = invocation;
  const node_id = await resolveId(api, "node", invocation.arg(0));
  const identity = await api.request("getNodeIdentity", { query: { node_id } });
  if (await invocation.printed(identity)) return 0;
  out.pairs(Object.entries(identity.Claims ?? {}).map(([name, value]) => [name, String(value)]));
  return 0;
}

/** Makes a node renew its identity. */
export async function renewIdentity(invocation: Invocation): Promise<number> {
  const { api, out } = invocation;
  const NodeID = await resolveId(api, "node", invocation.arg(0));
  await api.request("renewNodeIdentity", { body: { NodeID } });
  out.line(`Node ${NodeID} will get a new identity with its next heartbeat`);
  return 0;
}
