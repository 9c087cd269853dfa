import type { ServerContext } from "@steppe/server-context";
import { isUnreachableNode, type Job, type Node, type Task, tasksOf } from "@steppe/structs";
import { parseTemplate, variableForVaultPath, type VaultCall, vaultCalls, whyVaultIsNeeded } from "@steppe/template";

const VARIABLES_LISTED_MAX = 10;
/** A node's attribute: `vault` or `variables`. Nodes of earlier versions lack it. */
const SOURCE = "vault.source";
const ENABLE = "set vault { enabled = true } on servers and nodes, with Vault's address on the nodes";

type Cluster = Pick<ServerContext, "state" | "config">;

interface VaultUser {
  /** Names the task in messages. */
  readonly place: string;
  readonly task: Task;
  readonly calls: readonly VaultCall[];
}

/** What this cluster lacks for a job that uses Vault. A job with errors could never start. */
export function checkVaultUse({ state, config }: Cluster, job: Job): { errors: string[]; warnings: string[] } {
  if (!tasksOf(job).some(({ Vault, Templates }) => Vault ?? Templates)) return { errors: [], warnings: [] };
  const users = job.TaskGroups.flatMap((group) =>
    group.Tasks.map((task) => ({ place: `task "${group.Name}.${task.Name}"`, task, calls: callsOf(task) })),
  ).filter(({ task, calls }) => task.Vault || calls.length > 0);
  if (users.length === 0) return { errors: [], warnings: [] };
  const sources = new Set<string | undefined>();
  for (const node of state.scan("nodes")) if (!isUnreachableNode(node)) sources.add(node.Attributes[SOURCE]);
  if (config.vaultEnabled || sources.has("vault"))
    return { errors: [], warnings: warningsWithVault(users, sources, config.vaultEnabled) };
  const errors = users.flatMap(({ place, calls }) =>
    calls.flatMap((call) => whyVaultIsNeeded(call) ?? []).map((reason) => `${place}: ${reason}: ${ENABLE}`),
  );
  const warnings = errors.length > 0 ? [] : [variablesWarning(users)];
  if (sources.size > 0 && !sources.has("variables"))
    warnings.push("no node can run a task that uses Vault's secrets: upgrade the node agents");
  return { errors: [...new Set(errors)], warnings };
}

function warningsWithVault(users: VaultUser[], sources: Set<string | undefined>, isEnabled: boolean): string[] {
  const warnings = users
    .filter(({ task }) => !task.Vault && task.Templates?.some((template) => templateCalls(template).length > 0))
    .map(({ place }) => `${place} will fail, because its templates read from Vault without a token: add a vault block`);
  if (!sources.has("vault"))
    warnings.push(`a group with a vault block is not placed, because no node has Vault: ${ENABLE}`);
  else if (!isEnabled && sources.has("variables"))
    warnings.push(
      "only some nodes have Vault, and tasks on the others read variables instead: " +
        "set vault { enabled = true } on the servers, and restart the agents of those nodes",
    );
  return warnings;
}

function variablesWarning(users: readonly VaultUser[]): string {
  const paths = users.flatMap(({ calls }) => calls.filter(({ name }) => name === "secret").map(({ path }) => path));
  const known = paths.filter((path) => path !== undefined).filter((path) => !/%|\$\{/.test(path));
  const names = [...new Set(known.map(variableForVaultPath))];
  const listed = names.slice(0, VARIABLES_LISTED_MAX).join(", ") + (names.length > VARIABLES_LISTED_MAX ? ", ..." : "");
  return `this cluster has no Vault, so tasks get no VAULT_TOKEN and read secrets from variables${listed && `: ${listed}`}`;
}

function callsOf({ Templates: templates, Secrets: secrets, Vault: vault }: Task): VaultCall[] {
  // Without a vault block, the provider "vault" is a plugin of that name.
  const blocks = vault ? (secrets ?? []).filter(({ Provider }) => Provider === "vault") : [];
  return [
    ...(templates ?? []).flatMap(templateCalls),
    ...blocks.map(({ Path: path }) => ({ name: "secret", path, hasArguments: false })),
  ];
}

function templateCalls(template: NonNullable<Task["Templates"]>[number]): VaultCall[] {
  const { EmbeddedTmpl: source, LeftDelim: left, RightDelim: right } = template;
  if (!/\b(secrets?|pkiCert|pkiSign)\b/.test(source)) return [];
  try {
    return vaultCalls(parseTemplate(source, { left, right }));
  } catch {
    // `templateProblems` reports syntax errors.
    return [];
  }
}

/**
 * In a cluster with Vault, a node without it must not serve secrets from variables. Removing its `vault.version` keeps
 * groups with a `vault` block away from it.
 */
export function withoutVaultFallback<N extends Pick<Node, "Attributes" | "ComputedClass">>(
  { config }: Cluster,
  node: N,
): N {
  if (!config.vaultEnabled || node.Attributes[SOURCE] !== "variables") return node;
  const attributes = Object.entries(node.Attributes).filter(([name]) => name !== "vault.version");
  // The scheduler caches the result of constraints by class.
  return { ...node, Attributes: Object.fromEntries(attributes), ComputedClass: `${node.ComputedClass}-no-vault` };
}
