/**
 * All capabilities, and the coarse policies (`read`, `write`, ...) that stand for sets of them. Source: Nomad's ACL
 * policy specification, "Namespace rules" and the following sections.
 */

const NAMESPACE_READ = [
  "list-jobs",
  "parse-job",
  "read-job",
  "csi-list-volume",
  "csi-read-volume",
  "read-job-scaling",
  "list-scaling-policies",
  "read-scaling-policy",
  "host-volume-read",
] as const;

const NAMESPACE_WRITE = [
  ...NAMESPACE_READ,
  "scale-job",
  "submit-job",
  "dispatch-job",
  "read-logs",
  "read-fs",
  "alloc-exec",
  "alloc-lifecycle",
  "csi-mount-volume",
  "csi-write-volume",
  "submit-recommendation",
  "host-volume-create",
] as const;

const NAMESPACE_SCALE = [
  "list-scaling-policies",
  "read-scaling-policy",
  "read-job-scaling",
  "read-job",
  "scale-job",
] as const;

/** Fine-grained capabilities that no coarse policy includes. */
const NAMESPACE_FINE = [
  "alloc-node-exec",
  "host-volume-delete",
  "host-volume-register",
  "host-volume-write",
  "csi-register-plugin",
  "sentinel-override",
  "read-recommendation",
  "register-job",
  "deregister-job",
  "purge-job",
  "evaluate-job",
  "plan-job",
  "revert-job",
  "stable-job",
  "tag-job-version",
  "force-periodic-job",
  "promote-deployment",
  "pause-deployment",
  "fail-deployment",
  "cancel-deployment",
  "unblock-deployment",
  "set-alloc-health-deployment",
  "pause-allocation",
  "gc-allocation",
  "delete-service-registration",
] as const;

export const DENY = "deny";

interface RuleKind {
  /** The capabilities of each coarse policy. `deny` revokes all. */
  readonly policies: Readonly<Record<string, readonly string[]>>;
  readonly capabilities: ReadonlySet<string>;
}

const kind = (policies: Record<string, readonly string[]>, more: readonly string[] = []): RuleKind => ({
  policies: { ...policies, deny: [DENY] },
  capabilities: new Set([DENY, ...Object.values(policies).flat(), ...more]),
});

const OPERATOR_READ = ["read", "keyring-read", "license-read"];
const OPERATOR_FINE = ["snapshot-save", "keyring-rotate", "keyring-delete"];

/** The coarse policies and valid capabilities of each kind of rule. */
export const RULE_KINDS = {
  namespace: kind({ read: NAMESPACE_READ, write: NAMESPACE_WRITE, scale: NAMESPACE_SCALE }, NAMESPACE_FINE),
  node_pool: kind({ read: ["read"], write: ["read", "write", "delete"] }),
  host_volume: kind({ read: ["mount-readonly"], write: ["mount-readonly", "mount-readwrite"] }),
  operator: kind({ read: OPERATOR_READ, write: [...OPERATOR_READ, "write", ...OPERATOR_FINE] }, [
    ...OPERATOR_FINE,
    "license-write",
  ]),
  node: kind({ read: ["read"], write: ["read", "write"] }),
  agent: kind({ read: ["read"], write: ["read", "write"] }),
  quota: kind({ read: ["read"], write: ["read", "write"] }),
  plugin: kind({ list: ["list"], read: ["list", "read"], write: ["list", "read"] }),
} as const;

export type RuleKindName = keyof typeof RULE_KINDS;

/** The capabilities of a variable's path; reading and writing include listing. */
export const VARIABLE_CAPABILITIES: Readonly<Record<string, readonly string[]>> = {
  list: ["list"],
  read: ["read", "list"],
  write: ["write", "list"],
  destroy: ["destroy"],
  deny: [DENY],
};

/** The capabilities that include others. */
const IMPLIED: Readonly<Record<string, readonly string[]>> = {
  "host-volume-write": ["host-volume-register", "host-volume-create", "host-volume-delete", "host-volume-read"],
  "host-volume-register": ["host-volume-create", "host-volume-read"],
  "host-volume-create": ["host-volume-read"],
};

/** The union of a rule's `capabilities`, those of its coarse `policy`, and those that they include. */
export function expandRule(name: RuleKindName, policy: string, capabilities: readonly string[]): string[] {
  const given = [...(RULE_KINDS[name].policies[policy] ?? []), ...capabilities];
  return [...new Set([...given, ...given.flatMap((capability) => IMPLIED[capability] ?? [])])];
}
