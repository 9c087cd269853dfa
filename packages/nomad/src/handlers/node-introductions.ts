import { formatDuration, parseDuration } from "@steppe/shared";
import { decode, IntroductionTokenRequestSchema, type Node, type NodeRegisterRequest } from "@steppe/structs";

import { awaitActiveKey, type ServerContext } from "@steppe/access";
import type { Handlers } from "./nomad-context.js";
import { errors } from "./errors.js";

const NAME = /^[^\u0000-\u001f]{0,256}$/;
const DEFAULT_POOL = "default";

/** How new nodes are let in. */
export const introductionHandlers = {
  createIntroductionToken: async (context, request) => {
    const body = decode(IntroductionTokenRequestSchema, request.body ?? {});
    if (!NAME.test(body.NodeName) || !NAME.test(body.NodePool)) throw errors.introductionName();
    const { defaultTTLMs, maxTTLMs } = context.config.introduction;
    const lifetimeMs = lifetimeOf(body.TTL) ?? defaultTTLMs;
    if (!(lifetimeMs >= 1000 && lifetimeMs <= maxTTLMs))
      throw errors.introductionTTL({ value: JSON.stringify(body.TTL), max: formatDuration(maxTTLMs * 1e6) });
    await awaitActiveKey(context);
    const nodePool = body.NodePool === "" ? DEFAULT_POOL : body.NodePool;
    return { data: { JWT: await context.nodeIdentities.introduce({ nodeName: body.NodeName, nodePool, lifetimeMs }) } };
  },
} satisfies Partial<Handlers>;

/** In milliseconds: undefined where none is given, NaN for what is none. */
function lifetimeOf(ttl: unknown): number | undefined {
  if (ttl === null || ttl === "" || ttl === 0) return undefined;
  const ns = typeof ttl === "number" ? ttl : typeof ttl === "string" ? parseDuration(ttl) : undefined;
  return (ns ?? NaN) / 1e6;
}

/**
 * Whether a node that the servers do not know may register: by an introduction, by the identity that it had before they forgot it, or by a
 * certificate that was made for agents. A person's is none. @throws `notIntroduced` where one of them is demanded
 */
export async function checkIntroduction(
  { config, logger, nodeIdentities }: ServerContext,
  node: Node,
  { IntroductionToken, Identity }: Pick<NodeRegisterRequest, "IntroductionToken" | "Identity">,
  certifiedNames: readonly string[] = [],
): Promise<void> {
  const { enforcement } = config.introduction;
  if (enforcement === "none") return;
  const isAgent = agentNames(config.region).some((name) => certifiedNames.includes(name));
  if (isAgent && enforcement !== "strict") return;
  if (await nodeIdentities.introduces(IntroductionToken, node)) return;
  if (await nodeIdentities.identifies(Identity, node)) return;
  logger.warn("a node without a good introduction token", { node: node.ID, name: node.Name, pool: node.NodePool });
  if (enforcement !== "warn") throw errors.notIntroduced({ name: node.Name, pool: node.NodePool });
}

/** Whom certificates of agents are for. */
export const agentNames = (region: string): readonly string[] => [`client.${region}.nomad`, `server.${region}.nomad`];

/** A node's identity, for as long as its pool says; undefined before there is a key: the node asks again with its next heartbeat. */
export async function newIdentity(context: ServerContext, node: Node): Promise<string | undefined> {
  const { state, keyring, nodeIdentities, config } = context;
  if (!keyring.hasActive()) return undefined;
  const ttlNs = state.get("nodePools", node.NodePool)?.NodeIdentityTTL ?? 0;
  const lifetimeMs = ttlNs > 0 ? ttlNs / 1e6 : config.settings.root_key_rotation_threshold;
  return await nodeIdentities.identify(node, lifetimeMs);
}
