import type { ServerContext } from "@steppe/server-context";
import { nodeBuild } from "@steppe/shared/build-name";
import { isUnreachableNode } from "@steppe/structs";

/** Nodes report their own builds, so the number of different ones has no other limit. */
const LISTED_BUILDS_MAX = 5;

/** Says which builds the region runs, if there are several. A failed server counts, because it is expected back. */
export function describeMixedBuilds({ config, members, state }: ServerContext): string | undefined {
  const present = members.members().filter(({ region, status }) => region === config.region && status !== "left");
  const servers = Map.groupBy(present, ({ build }) => build);
  const running = [...state.scan("nodes")].filter((node) => !isUnreachableNode(node));
  const nodes = Map.groupBy(running, nodeBuild);
  const builds = [...new Set([...servers.keys(), ...nodes.keys()])].filter((build) => build !== "").sort();
  if (builds.length < 2) return undefined;
  const listed = builds.slice(0, LISTED_BUILDS_MAX).map((build) => {
    const counts = [...countText("server", servers.get(build)), ...countText("node", nodes.get(build))];
    return `${build} (${counts.join(", ")})`;
  });
  if (builds.length > listed.length) listed.push("...");
  return `Region ${config.region} runs ${builds.length} different builds of Steppe: ${listed.join(", ")}`;
}

function countText(noun: string, { length }: readonly unknown[] = []): string[] {
  return length === 0 ? [] : [`${length} ${noun}${length === 1 ? "" : "s"}`];
}
