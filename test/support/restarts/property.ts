import { expect } from "@jest/globals";

import { HOOKS } from "../../../packages/client/src/hook-list.js";
import { Life, liveOn } from "./life.js";
import { RestartedNode } from "./restarted-node.js";

/**
 * Ends the agent after a step of every hook, and at this share of all other steps of a job's life. The job must notice
 * nothing. Returns the steps that were tried.
 */
export async function checkRestarts(options: { externalConsul: boolean; share: number }): Promise<string[]> {
  const node = await RestartedNode.start(options);
  try {
    const life = new Life(node);
    await life.start();
    await life.idle();
    await life.missService();
    life.expectNoSecretOnDisk();
    await liveOn(life);
    // If a new hook is listed here, add a block that uses it to job.ts.
    // The ingress is a job of its own, whose agent test/release/https ends at each step.
    // The registry's login has no step, and stores nothing.
    const providers = [
      ...HOOKS.map(({ name }) => name).filter((name) => name !== "httpsHook" && name !== "registryLoginHook"),
      "csiHooks 2",
    ];
    const unused = providers.filter((name) => !node.tried.some((line) => line.startsWith(`hook ${name}\t`)));
    expect(unused).toEqual(options.externalConsul ? ["meshHook"] : []);
    expect(node.cluster.agents.log("n")).not.toMatch(/\[ERROR\]|a bug in Steppe|orphaned|cannot stop a hook/);
    return node.tried;
  } finally {
    await node.dispose();
  }
}
