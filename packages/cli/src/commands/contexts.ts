import { type Command, flag, OUTPUT_FLAGS } from "../command.js";

const contexts = () => import("../handlers/cluster/contexts.js");

export const contextCommands: readonly Command[] = [
  {
    name: "context add",
    arguments: "NAME [TOKEN]",
    summary: "stores a cluster under a name, from a token of `cluster invite` or from the general flags",
    flags: { force: flag.switch("replace a context of that name") },
    run: async (invocation) => (await contexts()).addContext(invocation),
  },
  {
    name: "context use",
    arguments: "NAME",
    summary: "selects the cluster for later commands",
    run: async (invocation) => (await contexts()).useContext(invocation),
  },
  {
    name: "context unset",
    summary: "selects no stored cluster",
    run: async (invocation) => (await contexts()).unsetContext(invocation),
  },
  {
    name: "context list",
    summary: "lists the stored clusters",
    flags: OUTPUT_FLAGS,
    run: async (invocation) => (await contexts()).listContexts(invocation),
  },
  {
    name: "context delete",
    arguments: "NAME",
    summary: "forgets a stored cluster",
    run: async (invocation) => (await contexts()).removeContext(invocation),
  },
  {
    name: "context env",
    arguments: "[NAME]",
    summary: "prints the variables for nomad, consul and Terraform",
    run: async (invocation) => (await contexts()).printVariables(invocation),
  },
];
