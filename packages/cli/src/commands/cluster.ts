import { type Command, CONFIRM_PREFIX, flag, OUTPUT_FLAGS, VERBOSE } from "../command.js";

const cluster = () => import("../handlers/cluster/cluster.js");
const agent = () => import("../handlers/cluster/agent.js");
const offline = () => import("../handlers/cluster/raft-offline.js");
const gossip = () => import("../handlers/cluster/gossip-keys.js");
const GOSSIP_CHANGES = [
  ["install", "installs a gossip key on all servers"],
  ["use", "encrypts with an installed key from now on"],
  ["remove", "removes an unused gossip key"],
] as const;
const PRETTY = { pretty: flag.switch("indented") };
const PEER = { "peer-id": flag.text("the server's ID or name"), "peer-address": flag.text("the server's RPC address") };
/** Flags of Nomad's `operator debug` for data that Steppe does not collect. */
const NOT_COLLECTED = Object.fromEntries(
  [
    "consul-ca-cert consul-ca-path consul-client-cert consul-client-key consul-http-addr consul-token consul-token-file",
    "event-index event-topic log-file-export log-include-location log-lookback pprof-duration pprof-interval",
    "vault-address vault-ca-cert vault-ca-path vault-client-cert vault-client-key vault-token",
  ]
    .flatMap((names) => names.split(" "))
    .map((name) => [name, flag.ignored(/^log-(file|include)/.test(name) ? "switch" : "text")]),
);
/** Commands for servers, operators and the agent. */
export const clusterCommands: readonly Command[] = [
  {
    name: "server members",
    summary: "lists the servers of all regions",
    flags: { ...OUTPUT_FLAGS, ...VERBOSE, detailed: flag.switch("accepted for compatibility") },
    run: async (invocation) => (await cluster()).listMembers(invocation),
  },
  {
    name: "server join",
    arguments: "ADDRESS...",
    summary: "joins other servers",
    run: async (invocation) => (await cluster()).joinServers(invocation),
  },
  {
    name: "server force-leave",
    arguments: "NAME",
    summary: "removes a failed server",
    flags: { prune: flag.switch("remove it from the list too") },
    run: async (invocation) => (await cluster()).forceLeave(invocation),
  },
  {
    name: "operator raft list-peers",
    summary: "lists the region's Raft servers",
    flags: { ...OUTPUT_FLAGS, ...VERBOSE },
    run: async (invocation) => (await cluster()).listPeers(invocation),
  },
  {
    name: "operator raft remove-peer",
    summary: "removes a server from Raft",
    flags: { ...PEER, ...CONFIRM_PREFIX },
    run: async (invocation) => (await cluster()).removePeer(invocation),
  },
  {
    name: "operator raft transfer-leadership",
    summary: "makes another server the leader",
    flags: PEER,
    run: async (invocation) => (await cluster()).transferLeadership(invocation),
  },
  {
    name: "operator raft info",
    arguments: "DATA_DIR",
    summary: "shows a stopped server's Raft data",
    flags: OUTPUT_FLAGS,
    run: async (invocation) => (await offline()).showRaftInfo(invocation),
  },
  {
    name: "operator raft logs",
    arguments: "DATA_DIR",
    summary: "prints a stopped server's Raft log as JSON lines",
    flags: PRETTY,
    run: async (invocation) => (await offline()).printRaftLog(invocation),
  },
  {
    name: "operator raft pass-over",
    arguments: "DATA_DIR INDEX",
    summary: "removes an entry that cannot be applied from a stopped server's log; run it on every server",
    flags: PRETTY,
    run: async (invocation) => (await offline()).passOverEntry(invocation),
  },
  {
    name: "operator raft state",
    arguments: "DATA_DIR",
    summary: "prints a stopped server's state as JSON",
    flags: { ...PRETTY, "last-index": flag.ignored("number", "the newest state is printed") },
    run: async (invocation) => (await offline()).printState(invocation),
  },
  {
    name: "operator autopilot get-config",
    summary: "shows autopilot's configuration",
    flags: OUTPUT_FLAGS,
    run: async (invocation) => (await cluster()).getAutopilot(invocation),
  },
  {
    name: "operator autopilot set-config",
    summary: "changes autopilot's configuration",
    flags: {
      "cleanup-dead-servers": flag.text("true: remove dead servers"),
      "max-trailing-logs": flag.number("entries that a healthy server may lag behind"),
      "last-contact-threshold": flag.text("how long a healthy server may be without the leader"),
      "min-quorum": flag.number("never remove servers below this number"),
      "server-stabilization-time": flag.text("how long a new server must be healthy before it votes"),
      "disable-upgrade-migration": flag.ignored("text"),
      "redundancy-zone-tag": flag.ignored("text"),
      "upgrade-version-tag": flag.ignored("text"),
    },
    run: async (invocation) => (await cluster()).setAutopilot(invocation),
  },
  {
    name: "operator autopilot health",
    summary: "shows which servers are healthy",
    flags: { ...OUTPUT_FLAGS, ...VERBOSE },
    run: async (invocation) => (await cluster()).autopilotHealth(invocation),
  },
  {
    name: "operator consul-datacenter",
    summary: "shows or sets a second name of this region for Consul's clients",
    arguments: "[NAME]",
    flags: { remove: flag.switch("remove the name") },
    run: async (invocation) => (await cluster()).consulDatacenter(invocation),
  },
  {
    name: "operator scheduler get-config",
    summary: "shows the scheduler's configuration",
    flags: OUTPUT_FLAGS,
    run: async (invocation) => (await cluster()).getScheduler(invocation),
  },
  {
    name: "operator scheduler set-config",
    summary: "changes the scheduler's configuration",
    flags: {
      "check-index": flag.number("only if it has this modify index"),
      "scheduler-algorithm": flag.text("binpack or spread"),
      "memory-oversubscription": flag.text("true: allow memory_max"),
      "reject-job-registration": flag.text("true: accept jobs only with management tokens"),
      "pause-eval-broker": flag.text("true: stop scheduling"),
      "node-limit-for-feasibility-checks": flag.ignored("number", "all nodes are checked"),
      "preempt-batch-scheduler": flag.text("true: such jobs replace those of a lower priority"),
      "preempt-service-scheduler": flag.text("true: such jobs replace those of a lower priority"),
      "preempt-sysbatch-scheduler": flag.text("true: such jobs replace those of a lower priority"),
      "preempt-system-scheduler": flag.text("true: such jobs replace those of a lower priority"),
    },
    run: async (invocation) => (await cluster()).setScheduler(invocation),
  },
  {
    name: "operator gossip keyring generate",
    aliases: ["operator keygen"],
    summary: "creates a gossip key (server.encrypt)",
    run: async (invocation) => (await gossip()).generateGossipKey(invocation),
  },
  {
    name: "operator gossip keyring list",
    summary: "lists gossip keys and how many servers have each",
    flags: OUTPUT_FLAGS,
    run: async (invocation) => (await gossip()).listGossipKeys(invocation),
  },
  ...GOSSIP_CHANGES.map(([verb, summary]): Command => ({
    name: `operator gossip keyring ${verb}`,
    arguments: "KEY",
    summary,
    run: async (invocation) => (await gossip()).changeGossipKeys(invocation, verb),
  })),
  {
    name: "operator api",
    arguments: "PATH",
    summary: "sends any request, with stdin as its body",
    flags: {
      ...VERBOSE,
      X: flag.text("the method (GET; with a body POST)"),
      H: flag.list('a header, "NAME: VALUE"'),
      filter: flag.list("only rows that match this expression"),
      dryrun: flag.switch("only print the equivalent curl command"),
    },
    run: async (invocation) => (await import("../handlers/cluster/raw-request.js")).rawRequest(invocation),
  },
  {
    name: "operator debug",
    summary: "collects logs, metrics and state in an archive",
    flags: {
      output: flag.text("write a directory here instead of an archive"),
      duration: flag.duration("how long to collect (2m)"),
      interval: flag.duration("time between captures (30s)"),
      "log-level": flag.text("the lowest log level (debug)"),
      "node-id": flag.text("nodes, separated by commas, or all (a few)"),
      "server-id": flag.text("servers, separated by commas, or all (all)"),
      "max-nodes": flag.number("the highest number of nodes (10)"),
      "node-class": flag.text("only nodes of this class"),
      verbose: flag.switch("accepted for compatibility"),
      ...NOT_COLLECTED,
    },
    run: async (invocation) => (await import("../handlers/cluster/debug.js")).collectDebug(invocation),
  },
  {
    name: "operator metrics",
    summary: "prints the agent's metrics",
    flags: {
      ...OUTPUT_FLAGS,
      format: flag.text("json or prometheus"),
      pretty: flag.switch("accepted for compatibility"),
    },
    run: async (invocation) => (await agent()).showMetrics(invocation),
  },
  {
    name: "system gc",
    summary: "removes finished jobs, evaluations, allocations and nodes",
    run: async (invocation) => (await agent()).collectGarbage(invocation),
  },
  {
    name: "system reconcile summaries",
    summary: "recounts the allocations of all jobs",
    run: async (invocation) => (await agent()).collectGarbage(invocation),
  },
  {
    name: "event stream",
    aliases: ["events"],
    summary: "prints changes as JSON lines",
    flags: {
      topic: flag.list("TOPIC or TOPIC:KEY"),
      index: flag.number("start at this index"),
      t: flag.text("print the answer through a Go template"),
    },
    run: async (invocation) => (await agent()).eventStream(invocation),
  },
  {
    name: "monitor",
    summary: "follows an agent's log",
    flags: {
      "log-level": flag.text("trace, debug, info, warn or error (info)"),
      "node-id": flag.text("this node's agent"),
      "server-id": flag.text("this server"),
      json: flag.switch("print JSON lines"),
      "log-include-location": flag.ignored("switch"),
    },
    run: async (invocation) => (await agent()).monitorAgent(invocation),
  },
  {
    name: "monitor export",
    summary: "prints an agent's past log: its log_file, or its systemd unit",
    flags: {
      "node-id": flag.text("this node's agent"),
      "server-id": flag.text("this server"),
      "on-disk": flag.switch("from its log_file"),
      "service-name": flag.text("from this systemd unit"),
      "logs-since": flag.text("with -service-name: how far back (72h)"),
      follow: flag.switch("follow new output"),
    },
    run: async (invocation) => (await agent()).exportLog(invocation),
  },
  {
    name: "agent-info",
    summary: "shows the agent's statistics",
    flags: OUTPUT_FLAGS,
    run: async (invocation) => (await agent()).showAgent(invocation),
  },
  {
    name: "ui",
    arguments: "[JOB]",
    summary: "opens the web interface; JOB may also be the ID of an allocation or a node",
    flags: {
      "show-url": flag.switch("only print the address"),
      authenticate: flag.ignored("switch"),
    },
    run: async (invocation) => (await agent()).openInterface(invocation),
  },
  {
    name: "version",
    summary: "prints the version",
    flags: OUTPUT_FLAGS,
    run: async (invocation) => (await agent()).showVersion(invocation),
  },
  {
    name: "config validate",
    arguments: "FILE_OR_DIRECTORY...",
    summary: "checks an agent's configuration",
    run: async (invocation) =>
      (await import("../handlers/cluster/configuration-check.js")).validateAgentConfiguration(invocation),
  },
  {
    name: "fmt",
    arguments: "[FILE_OR_DIRECTORY...]",
    summary: "formats HCL files; - reads stdin",
    flags: {
      check: flag.switch("only check; exit code 1 if something would change"),
      list: flag.switch("print file names (default true)"),
      write: flag.switch("write files (default true)"),
      recursive: flag.switch("include subdirectories"),
    },
    run: async (invocation) => (await import("../handlers/jobs/fmt.js")).formatFiles(invocation),
  },
  {
    name: "completion",
    arguments: "SHELL [WORD...]",
    rawArguments: true,
    summary: 'prints shell completion: eval "$(steppe completion bash)" (or zsh), steppe completion fish | source',
    run: async (invocation) => (await import("../handlers/completion.js")).printCompletion(invocation),
  },
];
