import { type Command, flag, OUTPUT_FLAGS } from "../command.js";

const regions = () => import("../handlers/regions.js");

const YES = { yes: flag.switch("do not ask") };

export const regionCommands: readonly Command[] = [
  {
    name: "cluster federate",
    arguments: "TOKEN",
    summary:
      "makes this cluster a region beside the one that made the token; with - it is read from the standard input",
    waits: true,
    run: async (invocation) => (await regions()).federate(invocation),
  },
  {
    name: "cluster region list",
    summary: "lists the regions, and the state of this one's copy of tokens, policies and namespaces",
    flags: OUTPUT_FLAGS,
    run: async (invocation) => (await regions()).listRegions(invocation),
  },
  {
    name: "cluster region promote",
    summary: "makes this region the authoritative one",
    flags: { force: flag.switch("even if the present one responds"), ...YES },
    run: async (invocation) => (await regions()).promoteRegion(invocation),
  },
  {
    name: "cluster region remove",
    arguments: "REGION",
    summary: "retires another region",
    flags: { force: flag.switch("even if it responds"), ...YES },
    run: async (invocation) => (await regions()).removeRegion(invocation),
  },
  {
    name: "cluster region accept",
    summary: "lets the authoritative region's tokens, policies and namespaces replace those that this region has kept",
    flags: YES,
    run: async (invocation) => (await regions()).acceptReplication(invocation),
  },
  {
    name: "acl token block",
    arguments: "ACCESSOR",
    summary: "deletes a global token in this region at once, and in each other region when it is reachable",
    run: async (invocation) => (await regions()).blockToken(invocation),
  },
];
