import {
  type Command,
  CONFIRM_PREFIX,
  DETACH,
  flag,
  OUTPUT_FLAGS,
  PAGE_FLAGS,
  UNUSED_VERBOSE,
  VERBOSE,
} from "../command.js";

const deployment = () => import("../handlers/deployments/deployment.js");

export const deploymentCommands: readonly Command[] = [
  {
    name: "deployment list",
    summary: "lists deployments",
    flags: { ...OUTPUT_FLAGS, ...VERBOSE, ...PAGE_FLAGS, filter: flag.text("only rows that match this expression") },
    run: async (invocation) => (await deployment()).listDeployments(invocation),
  },
  {
    name: "deployment status",
    arguments: "[DEPLOYMENT]",
    summary: "shows a deployment",
    flags: {
      ...OUTPUT_FLAGS,
      ...VERBOSE,
      monitor: flag.switch("follow it until it is complete"),
      wait: flag.duration("accepted for compatibility: changes appear immediately"),
      filter: flag.text("as in deployment list"),
    },
    waits: true,
    run: async (invocation) => (await deployment()).showDeployment(invocation),
  },
  ...(["fail", "pause", "resume", "unblock", "promote"] as const).map((verb): Command => ({
    name: `deployment ${verb}`,
    arguments: "DEPLOYMENT",
    summary: `${verb}s a deployment`,
    flags: {
      ...DETACH,
      ...(verb === "pause" ? UNUSED_VERBOSE : VERBOSE),
      ...((verb === "fail" || verb === "promote") && CONFIRM_PREFIX),
      ...(verb === "promote" && { group: flag.list("only this group") }),
    },
    ...(verb !== "pause" && { waits: true }),
    run: async (invocation) => (await deployment()).changeDeployment(invocation, verb),
  })),
];
