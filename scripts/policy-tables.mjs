// The tables of docs/reference/capabilities.md. Rows come from the lists that the policy parsers use, so a rule or a
// capability without a description here fails `npm run generate`.
import { DENY, expandRule, RULE_KINDS, VARIABLE_CAPABILITIES } from "../packages/access/dist/acl/capabilities.js";
import { builtInPolicy, GLOBAL_MANAGEMENT_ID, rulesOf } from "../packages/consul/dist/access/grants.js";
import { COMMAND_RIGHTS } from "../packages/cli/dist/command-rights.js";

const NO_EFFECT = "nothing: accepted for compatibility";

const RULES = {
  namespace: "jobs, allocations, deployments, services, volumes and variables",
  node_pool: "node pools",
  host_volume: "mounting host volumes in jobs",
  operator: "autopilot, the scheduler's settings, snapshots and root keys",
  node: "nodes, drains, eligibility, introductions and the list of servers",
  agent: "an agent's configuration, log and metrics; joining and removing servers",
  quota: "quotas",
  plugin: "CSI plugins",
};
const NAMED_RULES = ["namespace", "node_pool", "host_volume"];

/** The rules that take a `capabilities` list. The other rules take only `policy`. */
const CAPABILITIES = {
  namespace: {
    "alloc-exec": "running commands in isolated tasks, and forwarding their ports. Another user needs `submit-job` too",
    "alloc-lifecycle": "restarting, signalling and stopping allocations",
    "alloc-node-exec": "running commands in `raw_exec` tasks, together with `alloc-exec`",
    "cancel-deployment": NO_EFFECT,
    "csi-list-volume": "listing CSI volumes",
    "csi-mount-volume": "using a CSI volume in a job",
    "csi-read-volume": "reading a CSI volume",
    "csi-register-plugin": "running a CSI plugin",
    "csi-write-volume": "changing CSI volumes and their snapshots",
    "delete-service-registration": "deleting the registration of a service",
    "deregister-job": "stopping jobs",
    "dispatch-job": "running parameterized jobs",
    "evaluate-job": "creating an evaluation for a job",
    "fail-deployment": "marking a deployment as failed",
    "force-periodic-job": "launching a periodic job outside its schedule",
    "gc-allocation": "deleting a finished allocation's files on its node",
    "host-volume-create": "creating dynamic host volumes",
    "host-volume-delete": "deleting dynamic host volumes and their claims",
    "host-volume-read": "reading dynamic host volumes",
    "host-volume-register": "creating host volumes, and registering a node's directory as one",
    "host-volume-write": "everything that the other `host-volume-` capabilities allow",
    "list-jobs": "listing jobs",
    "list-scaling-policies": "listing scaling policies",
    "parse-job": "converting a job file to JSON on a server",
    "pause-allocation": NO_EFFECT,
    "pause-deployment": "pausing and resuming a deployment",
    "plan-job": "planning a job without running it",
    "promote-deployment": "promoting canaries",
    "purge-job": "stopping and purging jobs",
    "read-fs": "reading the files and the output of tasks",
    "read-job": "reading jobs, allocations, evaluations, deployments and services",
    "read-job-scaling": "reading the counts of a job's groups",
    "read-logs": "reading the output of tasks",
    "read-recommendation": NO_EFFECT,
    "read-scaling-policy": "reading a scaling policy",
    "register-job": "running new jobs and new versions",
    "revert-job": "reverting a job to an earlier version",
    "scale-job": "changing the counts of a job's groups",
    "sentinel-override": NO_EFFECT,
    "set-alloc-health-deployment": "marking a deployment's allocations as healthy or unhealthy",
    "stable-job": "marking a version of a job as stable",
    "submit-job": "running, changing and stopping jobs, and controlling their deployments",
    "submit-recommendation": NO_EFFECT,
    "tag-job-version": "tagging versions of a job",
    "unblock-deployment": "unblocking a multiregion deployment",
  },
  node_pool: { delete: "deleting the pool", read: "reading the pool", write: "creating and changing the pool" },
  host_volume: {
    "mount-readonly": "mounting the volume read-only",
    "mount-readwrite": "mounting the volume for writing",
  },
  operator: {
    "keyring-delete": "removing root keys",
    "keyring-read": "listing root keys",
    "keyring-rotate": "rotating the root key",
    "license-read": NO_EFFECT,
    "license-write": NO_EFFECT,
    read: "reading the settings of autopilot and the scheduler",
    "snapshot-save":
      "saving a snapshot, with all jobs. [Without a recovery key](../operating/backup.md), also with all tokens",
    write: "changing the settings of autopilot and the scheduler",
  },
};

const VARIABLES = {
  list: "listing variables, without their values",
  read: "reading and listing variables",
  write: "creating, changing and listing variables",
  destroy: "deleting variables",
  deny: "nothing, whatever else is granted for the path",
};

const CONSUL_NAMED_RULES = {
  agent: "an agent's configuration and log, by the agent's name",
  event: "listing and firing user events",
  key: "the key-value store",
  node: "nodes and their checks, in the catalog and in DNS",
  query: "prepared queries",
  service: "finding and registering services; their mesh certificates and intentions",
  session: "sessions, by the name of their node",
};
const CONSUL_RULES = {
  ...CONSUL_NAMED_RULES,
  acl: "tokens, policies, roles and auth methods, through Consul's API",
  keyring: NO_EFFECT,
  mesh: "configuration entries of ingress gateways",
  operator: "Raft, autopilot, the mesh's certificate authority and global configuration entries",
  peering: NO_EFFECT,
};

const code = (...words) => words.map((word) => `\`${word}\``).join(", ");

function describe(descriptions, name) {
  if (!Object.hasOwn(descriptions, name)) throw new Error(`describe "${name}" in scripts/policy-tables.mjs`);
  return descriptions[name];
}

function ruleRow([rule, { policies }]) {
  const written = NAMED_RULES.includes(rule) ? `${rule} "NAME"` : rule;
  return [code(written), code(...Object.keys(policies)), describe(RULES, rule)];
}

function capabilityRows(rule) {
  const { policies, capabilities } = RULE_KINDS[rule];
  const names = [...capabilities].filter((name) => name !== DENY).sort();
  return names.map((name) => {
    const granting = Object.keys(policies).filter((policy) => expandRule(rule, policy, []).includes(name));
    return [code(name), describe(CAPABILITIES[rule], name), code(...granting) || "none"];
  });
}

function consulRow({ resource }) {
  const isNamed = Object.hasOwn(CONSUL_NAMED_RULES, resource);
  const written = isNamed ? code(`${resource} "NAME"`, `${resource}_prefix "PREFIX"`) : code(resource);
  const levels = resource === "key" ? code("read", "list", "write", DENY) : code("read", "write", DENY);
  return [written, levels, describe(CONSUL_RULES, resource)];
}

/** Each table by the name of its marker in the page. The first row has the headings. */
export function policyTables() {
  const headings = ["Capability", "Allows", "Granted by `policy`"];
  const otherRules = Object.keys(CAPABILITIES).filter((rule) => rule !== "namespace");
  // The management policy has one rule for each of Consul's resources.
  const consulRules = rulesOf([builtInPolicy(GLOBAL_MANAGEMENT_ID)]);
  return {
    rules: [["Rule", "Values of `policy`", "Covers"], ...Object.entries(RULE_KINDS).map(ruleRow)],
    "namespace capabilities": [headings, ...capabilityRows("namespace")],
    "other capabilities": [
      ["Rule", ...headings],
      ...otherRules.flatMap((rule) => capabilityRows(rule).map((row) => [code(rule), ...row])),
    ],
    "variable capabilities": [
      ["Capability", "Allows"],
      ...Object.keys(VARIABLE_CAPABILITIES).map((name) => [code(name), describe(VARIABLES, name)]),
    ],
    commands: [
      ["Capabilities", "Commands"],
      ...COMMAND_RIGHTS.map(({ capabilities, commands }) => [code(...capabilities), code(...commands)]),
    ],
    "consul rules": [["Rule", "Values", "Covers"], ...consulRules.map(consulRow)],
  };
}
