import type { Allocation, Node, Task, Vault } from "@steppe/structs";

/** The servers' `vault { default_identity }`. */
export interface VaultIdentitySettings {
  readonly aud: readonly string[];
  /** In milliseconds. */
  readonly ttl: number;
  readonly extra_claims: Readonly<Record<string, string>>;
}

export interface VaultLogin {
  readonly region: string;
  readonly alloc: Allocation;
  readonly node: Node | undefined;
  readonly task: Task;
  readonly vault: Vault;
}

/** The claims that only the identity for Vault has. Only the operator chooses them, because roles rely on them. */
export function vaultClaims({ extra_claims: extra }: VaultIdentitySettings, login: VaultLogin): object {
  const { region, alloc, node, task, vault } = login;
  const values = new Map([
    ["job.region", region],
    ["job.namespace", alloc.Namespace],
    ["job.id", alloc.Job.ParentID || alloc.JobID],
    ["job.node_pool", alloc.Job.NodePool],
    ["group.name", alloc.TaskGroup],
    ["task.name", task.Name],
    ["alloc.id", alloc.ID],
    ["node.id", alloc.NodeID],
    ["node.datacenter", node?.Datacenter ?? ""],
    ["node.pool", node?.NodePool ?? ""],
    ["node.class", node?.NodeClass ?? ""],
    ["vault.cluster", vault.Cluster],
    ["vault.namespace", vault.Namespace],
    ["vault.role", vault.Role],
  ]);
  const interpolate = (text: string): string =>
    text.replace(/\$\{([\w.]+)\}/g, (whole, name: string) => values.get(name) ?? whole);
  const claims = Object.entries(extra).map(([name, text]) => [name, interpolate(text)] as const);
  return {
    ...(vault.Role && { vault_role: vault.Role }),
    ...(vault.Namespace && { vault_namespace: vault.Namespace }),
    ...(claims.length > 0 && { extra_claims: Object.fromEntries(claims) }),
  };
}
