import type { ServerContext } from "@steppe/server-context";
import { jobKey } from "@steppe/state";
import { isUnreachableNode, type Job, type Task, taskRoleName } from "@steppe/structs";
import { parseTemplate } from "@steppe/template";

const CONSUL_FUNCTIONS =
  "key keyExists keyOrDefault ls safeLs tree safeTree service services node nodes datacenters".split(" ");
const MENTIONS_FUNCTION = new RegExp(`\\b(${CONSUL_FUNCTIONS.join("|")})\\b`);
const NO_CONSUL =
  "a task whose template reads from Consul will wait, because this cluster has no Consul: " +
  "set consul_api { enabled = true } on the servers, or consul { address } on the nodes";

/** What this cluster lacks for a job whose templates read from Consul. */
export function consulWarnings({ state, config }: Pick<ServerContext, "state" | "config">, job: Job): string[] {
  if (consulReadersOf(job).length === 0) return [];
  const isExternal = consulSourcesOf(state);
  if (isExternal.size > 1)
    return [
      "only some nodes use an external Consul, so what a template reads depends on its node: give all nodes the same consul block",
    ];
  if (isExternal.has(true) || config.consulApiEnabled) return [];
  return [NO_CONSUL];
}

/**
 * Why a task of the job would wait for ever for its template. With `assumesRole` the namespace's role counts as
 * present.
 */
export function consulObstacles({ state, config, acl }: ServerContext, job: Job, assumesRole: boolean): string[] {
  const readers = consulReadersOf(job);
  if (readers.length === 0 || consulSourcesOf(state).has(true)) return [];
  if (!config.consulApiEnabled) return [NO_CONSUL];
  const role = taskRoleName(job.Namespace);
  if (!acl.enabled || assumesRole || state.byIndex("consulRoles", "byName", role).length > 0) return [];
  const grants = ["", job.ID]
    .flatMap((id) => state.byIndex("aclPolicies", "byJob", jobKey(job.Namespace, id)))
    .flatMap(({ JobACL, RulesJSON }) => (JobACL && RulesJSON?.Consul ? [JobACL] : []));
  const denied = readers.find(
    ({ group, task }) => !grants.some(({ Group, Task }) => (!Group || Group === group) && (!Task || Task === task)),
  );
  if (denied === undefined) return [];
  return [
    `task ${denied.task} reads from Consul in a template, and may not: create the Consul role ${role}, ` +
      "or give the job a policy with rules for services or keys (steppe acl policy apply -job)",
  ];
}

const consulReadersOf = (job: Job): { group: string; task: string }[] =>
  job.TaskGroups.flatMap(({ Name: group, Tasks }) =>
    Tasks.filter(({ Templates }) => Templates?.some(readsConsul)).map(({ Name: task }) => ({ group, task })),
  );

/** Has true if a node uses an external Consul, and false if a node uses this cluster's. */
function consulSourcesOf(state: ServerContext["state"]): Set<boolean> {
  const isExternal = new Set<boolean>();
  for (const node of state.scan("nodes"))
    if (!isUnreachableNode(node)) isExternal.add(node.Attributes["consul.source"] === "external");
  return isExternal;
}

function readsConsul(template: NonNullable<Task["Templates"]>[number]): boolean {
  const { EmbeddedTmpl: source, LeftDelim: left, RightDelim: right } = template;
  if (!MENTIONS_FUNCTION.test(source)) return false;
  try {
    const { functions } = parseTemplate(source, { left, right });
    return CONSUL_FUNCTIONS.some((name) => functions.has(name));
  } catch {
    // `templateProblems` reports syntax errors.
    return false;
  }
}
