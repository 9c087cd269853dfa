import { type Command, flag, OUTPUT_FLAGS, VERBOSE } from "../command.js";

const tokens = () => import("../handlers/machines/tokens.js");
const machines = () => import("../handlers/machines/machines.js");

const SETUP_FLAGS = {
  advertise: flag.text("the address under which the other machines reach this one"),
  name: flag.text("the machine's name (its host name)"),
  dc: flag.text("its datacenter"),
  "config-dir": flag.text("where the configuration is written (/etc/steppe.d)"),
  "data-dir": flag.text("where the agent keeps its data (/var/lib/steppe)"),
};
const QUIET = { quiet: flag.switch("print only the token") };

export const machineCommands: readonly Command[] = [
  {
    name: "cluster init",
    summary: "makes this machine the first server and node of a secured cluster",
    flags: {
      ...SETUP_FLAGS,
      "certificate-ttl": flag.duration("the lifetime of certificates (24h)"),
      "dns-name": flag.text("a DNS name that you point at the servers, so that invitations outlast them"),
      "recovery-key": flag.text("the recovery key's file, which is created unless it exists (~/steppe-recovery.key)"),
      reset: flag.switch("after the loss of all servers: start an empty one for a restore, and stay the same node"),
    },
    waits: true,
    run: async (invocation) => (await import("../handlers/machines/init.js")).initCluster(invocation),
  },
  {
    name: "cluster join",
    arguments: "TOKEN",
    summary: "adds this machine to a cluster; with - the token is read from the standard input",
    flags: {
      ...SETUP_FLAGS,
      server: flag.switch("fail unless the token is for a server"),
      node: flag.switch("fail unless the token is for a node"),
      reset: flag.switch("take the token's role without the old server's data, and stay the same node"),
    },
    waits: true,
    run: async (invocation) => (await import("../handlers/machines/join.js")).joinCluster(invocation),
  },
  {
    name: "cluster token create",
    arguments: "ROLE",
    summary: "prints the command with which a machine joins as a server or a node, or a cluster as a region",
    flags: {
      ttl: flag.duration("how long the token is valid (1h)"),
      uses: flag.number("how many machines may join with it (1)"),
      reusable: flag.switch("any number of machines may join with it"),
      ephemeral: flag.switch("forget these nodes when they have been down for a day"),
      "node-pool": flag.text("the pool that the machines join"),
      ...QUIET,
    },
    run: async (invocation) => (await tokens()).createJoinToken(invocation),
  },
  {
    name: "cluster token list",
    summary: "lists join tokens",
    flags: { ...OUTPUT_FLAGS, ...VERBOSE },
    run: async (invocation) => (await tokens()).listJoinTokens(invocation),
  },
  {
    name: "cluster token revoke",
    arguments: "TOKEN",
    summary: "revokes a join token, given as its ID or as the whole token",
    run: async (invocation) => (await tokens()).revokeJoinToken(invocation),
  },
  {
    name: "cluster invite",
    arguments: "NAME",
    summary: "prints the command that connects a person or a pipeline, with a new ACL token",
    flags: {
      policy: flag.list("a policy of the token"),
      global: flag.switch("valid in all regions"),
      management: flag.switch("with all permissions"),
      ttl: flag.duration("how long the token is valid (without end)"),
      ...QUIET,
    },
    run: async (invocation) => (await tokens()).invite(invocation),
  },
  {
    name: "cluster machines",
    aliases: ["cluster status"],
    summary: "lists the machines that have joined",
    flags: { ...OUTPUT_FLAGS, ...VERBOSE },
    run: async (invocation) => (await machines()).listMachines(invocation),
  },
  {
    name: "cluster remove",
    arguments: "MACHINE",
    summary: "removes a server or a node for good",
    flags: { force: flag.switch("even if it runs allocations or has volumes"), yes: flag.switch("do not ask") },
    run: async (invocation) => (await machines()).removeMachine(invocation),
  },
  {
    name: "cluster ca show",
    summary: "prints the root certificates of the cluster's authority",
    run: async (invocation) => (await machines()).showAuthority(invocation),
  },
  {
    name: "cluster ca rotate",
    summary: "replaces the root that signs the machines' certificates",
    run: async (invocation) => (await machines()).rotateAuthority(invocation),
  },
];
