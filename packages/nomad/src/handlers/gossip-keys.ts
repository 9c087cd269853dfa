import { decode, GossipKeyRequestSchema } from "@steppe/structs";

import type { ServerContext } from "@steppe/server-context";
import type { LocalResult } from "@steppe/pipeline";
import type { Handlers } from "./nomad-context.js";
import { type GossipKeysResponse, gossipErrors, type GossipOperation } from "@steppe/peers";

/** The keys of the exchange of members, on all servers at once. */
export const gossipKeyHandlers = {
  // A server that does not answer is no reason to show nothing of the others: `Messages` says so.
  listGossipKeys: async ({ agent }) => ({ data: shown(await agent.gossipKeys("list", "")) }),
  installGossipKey: (context, { body }) => change(context, "install", body),
  useGossipKey: (context, { body }) => change(context, "use", body),
  removeGossipKey: (context, { body }) => change(context, "remove", body),
} satisfies Partial<Handlers>;

/** @throws `gossipFailed` where not every server has done it: trying again does no harm */
async function change({ agent }: ServerContext, operation: GossipOperation, body: unknown): Promise<LocalResult> {
  const answer = await agent.gossipKeys(operation, decode(GossipKeyRequestSchema, body).Key);
  const failed = Object.entries(answer.messages);
  if (failed.length === 0) return { data: shown(answer) };
  const reasons = failed.map(([name, reason]) => `${name}: ${reason}`).join("; ");
  throw gossipErrors.gossipFailed({ failed: failed.length, count: answer.count, reasons });
}

const shown = ({ messages: Messages, keys: Keys, count: NumNodes }: GossipKeysResponse) => ({
  Messages,
  Keys,
  NumNodes,
});
