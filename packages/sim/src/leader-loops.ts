import { SERVER_SETTINGS } from "@steppe/server-context";
import { type LeaderContext, LeaderLoops } from "@steppe/leader";
import { makePropose, type RaftDriver } from "@steppe/peers";

function refusePull(): never {
  throw new Error("this simulation has no node agents, and pulls no images");
}

/** Runs the leader's real loops on a server whenever it leads: scheduler, plan applier, heartbeats and the rest. */
export function runLeaderLoops(
  driver: RaftDriver,
  parts: Pick<LeaderContext, "state" | "clock" | "random" | "logger">,
): LeaderContext {
  const context: LeaderContext = {
    ...parts,
    config: { settings: SERVER_SETTINGS.settle({}) },
    metrics: { increment: () => undefined, sample: () => undefined },
    propose: makePropose(driver, { olderThan: () => undefined }, parts.state),
  };
  const loops = new LeaderLoops({ ...context, nodeAgents: { serve: refusePull }, keyring: { decrypt: refusePull } });
  driver.onLeadership((leading) => (leading ? loops.start() : loops.stop()));
  return context;
}
