import { firstNames } from "@steppe/shared";
import { isUnresponsiveNode, NodeStatus } from "@steppe/structs";

import type { Invocation } from "../../invocation.js";
import { readableNodes } from "./storage.js";

const NAMES_MAX = 3;

/** A node that has the ingress is `disconnected`, and not `down`. The warning must not change a release's outcome. */
export async function warnOfAbsentAgents(invocation: Invocation): Promise<void> {
  const nodes = await readableNodes(invocation.api).catch(() => []);
  const names = nodes
    .filter((one) => isUnresponsiveNode(one) && one.Status !== NodeStatus.down)
    .map(({ Name }) => Name);
  if (names.length === 0) return;
  invocation.note(
    `Warning: no agent responds on ${firstNames(names, NAMES_MAX)}. If such a machine is on, its old copies ` +
      "still run, and its ingress gets no new domain or path. Start its agent, or remove it from DNS",
  );
}
