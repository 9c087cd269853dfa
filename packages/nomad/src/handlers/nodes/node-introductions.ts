import { formatDuration, NS_PER_MS, parseDuration } from "@steppe/shared";
import { decode, IntroductionTokenRequestSchema, type Node, type NodeRegisterRequest } from "@steppe/structs";

import { awaitActiveKey } from "@steppe/access";
import type { ServerContext } from "@steppe/server-context";
import { certifiedMachine } from "@steppe/state";
import { nodesByMachine } from "@steppe/leader";
import { errors } from "../../errors.js";
import type { Handlers } from "../nomad-context.js";

const NAME = /^[^\u0000-\u001f]{0,256}$/;
const DEFAULT_POOL = "default";

/** Introduction tokens, which authorize new nodes to register. */
export const introductionHandlers = {
  createIntroductionToken: async (context, request) => {
    const body = decode(IntroductionTokenRequestSchema, request.body ?? {});
    if (!NAME.test(body.NodeName) || !NAME.test(body.NodePool)) throw errors.introductionName();
    const { defaultTTLMs, maxTTLMs } = context.config.introduction;
    const requestedMs = lifetimeOf(body.TTL) ?? defaultTTLMs;
    const max = formatDuration(maxTTLMs * NS_PER_MS);
    if (!(requestedMs >= 1000)) throw errors.introductionTTL({ value: JSON.stringify(body.TTL), max });
    if (requestedMs > maxTTLMs)
      context.logger.warn("the TTL of an introduction token was reduced to max_identity_ttl", { max });
    const lifetimeMs = Math.min(requestedMs, maxTTLMs);
    await awaitActiveKey(context);
    const nodePool = body.NodePool === "" ? DEFAULT_POOL : body.NodePool;
    return { data: { JWT: await context.nodeIdentities.introduce({ nodeName: body.NodeName, nodePool, lifetimeMs }) } };
  },
} satisfies Partial<Handlers>;

/** Converts a TTL to milliseconds. Undefined if it is not set, and NaN if it is invalid. */
function lifetimeOf(ttl: unknown): number | undefined {
  if (ttl === null || ttl === "" || ttl === 0) return undefined;
  const ns = typeof ttl === "number" ? ttl : typeof ttl === "string" ? parseDuration(ttl) : undefined;
  return (ns ?? NaN) / NS_PER_MS;
}

type Credentials = Pick<NodeRegisterRequest, "IntroductionToken" | "Identity">;

/**
 * Checks that a node may register, and in the pool that it names. `before` is its stored row, if there is one.
 *
 * An unknown node needs an introduction token, the node identity that it had before it was purged, or an agent's
 * certificate. Only an introduction token moves a node into or out of a reserved pool. Otherwise the node's operator
 * could get another team's tasks and their secrets by editing the agent's configuration. A machine's row has its pool,
 * at first that of its join token, so the machine cannot leave that by registering as a new node.
 * @throws `notIntroduced`, `poolReserved`
 */
export async function checkIntroduction(
  context: ServerContext,
  { node, before }: { readonly node: Node; readonly before: Node | undefined },
  { IntroductionToken, Identity }: Credentials,
  certifiedNames: readonly string[] = [],
): Promise<void> {
  const { config, logger, nodeIdentities, state, acl } = context;
  const { enforcement } = config.introduction;
  const pool = node.NodePool || DEFAULT_POOL;
  if (enforcement === "none" && !acl.enabled) return;
  const isReserved = (name: string): boolean => (state.get("nodePools", name)?.Namespaces?.length ?? 0) > 0;
  const machine = certifiedMachine(state, certifiedNames);
  const ofMachine = machine && (machine.NodePool || DEFAULT_POOL);
  // Older releases did not record a move in the machine's row, so a node's own row counts, unless another one differs.
  const hasOtherNode = (): boolean =>
    (nodesByMachine(state).get(machine?.ID ?? "") ?? []).some(
      ({ ID, NodePool }) => ID !== node.ID && NodePool === ofMachine,
    );
  const staysReserved = ofMachine !== undefined && ofMachine !== pool && isReserved(ofMachine) && hasOtherNode();
  const known = (staysReserved ? ofMachine : before?.NodePool) ?? ofMachine;
  if (before?.NodePool === pool && !staysReserved) return;
  if (await nodeIdentities.introduces(IntroductionToken, node)) return;
  // A server's own node is as trusted as the server.
  const isServer = certifiedNames.includes(`server.${config.region}.nomad`);
  const previous = known ?? (await nodeIdentities.poolOf(Identity, node));
  if (previous === pool) return;
  if (previous !== undefined && !isServer && [previous, pool].some(isReserved)) {
    logger.warn("a node tried to change its pool without an introduction", { node: node.ID, from: previous, to: pool });
    throw errors.poolReserved({ name: node.Name, previous, pool });
  }
  // A join token is an introduction only to the pool that it names.
  const isIntroduced = before !== undefined || (machine === undefined && previous !== undefined);
  if (isIntroduced || enforcement === "none") return;
  // A node's certificate names no pool, so it is no proof for a reserved one.
  const isAgent = isServer || (certifiedNames.includes(`client.${config.region}.nomad`) && !isReserved(pool));
  if (isAgent && enforcement !== "strict") return;
  logger.warn("a node has no valid introduction token", { node: node.ID, name: node.Name, pool: node.NodePool });
  if (enforcement !== "warn") throw errors.notIntroduced({ name: node.Name, pool: node.NodePool });
}

/**
 * Signs a node identity with its pool's TTL. Undefined until this server can open an active key, which must not fail a
 * heartbeat. The next one requests the identity again.
 */
export async function newIdentity(context: ServerContext, node: Node): Promise<string | undefined> {
  const { state, keyring, nodeIdentities, config } = context;
  if (!keyring.hasActive() || !keyring.canOpen(keyring.active())) return undefined;
  const ttlNs = state.get("nodePools", node.NodePool)?.NodeIdentityTTL ?? 0;
  const lifetimeMs = ttlNs > 0 ? ttlNs / NS_PER_MS : config.settings.root_key_rotation_threshold;
  return await nodeIdentities.identify(node, lifetimeMs);
}
