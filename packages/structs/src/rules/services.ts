// The names that a job uses in Consul's catalog, DNS and the mesh, where all namespaces meet.
import { hasServices } from "../objects/jobs/job-parts.js";
import type { Job } from "../objects/jobs/job.js";
import type { TaskGroup } from "../objects/jobs/task-group.js";
import type { Task } from "../objects/jobs/task.js";
import { SIDECAR_SUFFIX } from "../objects/mesh.js";
import { isHeld } from "../objects/migration.js";
import type { AllocatedPort } from "../objects/network.js";
import type { ServiceRegistration } from "../objects/services/service-registration.js";

/** The log version from which servers know the owners of service names. */
export const SERVICE_OWNERS_LOG_VERSION = 6;

const VARIABLE = /\$\{([^${}]*)\}/g;
/** A variable that can differ between two jobs on the same node. */
const TASK_VARIABLE = /\$\{(?!node\.|attr\.|meta\.|NOMAD_DC\}|NOMAD_ALLOC_INDEX\})/;
/** A longer value is left to the node, so that a short job cannot expand to a huge name. */
const VALUE_LENGTH_MAX = 256;

/** The name whose owner decides about a service. The catalog ignores case, and a sidecar belongs to its service. */
export function ownedName(serviceName: string): string {
  let name = serviceName.toLowerCase();
  while (name.endsWith(SIDECAR_SUFFIX)) name = name.slice(0, -SIDECAR_SUFFIX.length);
  return name;
}

/** Where a service is defined, with further values of variables. */
interface ServicePlace {
  readonly job: Job;
  readonly group: TaskGroup;
  readonly task?: Task | undefined;
  readonly values?: Readonly<Record<string, string | undefined>>;
}

/** Fills in the variables of a service's name that the servers know, and leaves the others. */
export function resolveServiceName(name: string, { job, group, task, values }: ServicePlace): string {
  if (!name.includes("${")) return name;
  const known = new Map(
    Object.entries({
      NOMAD_JOB_ID: job.ID,
      NOMAD_JOB_NAME: job.Name,
      NOMAD_GROUP_NAME: group.Name,
      NOMAD_TASK_NAME: task?.Name,
      NOMAD_NAMESPACE: job.Namespace,
      NOMAD_REGION: job.Region,
      ...values,
    }),
  );
  const metas = [task?.Meta, group.Meta, job.Meta].flatMap((meta) => (meta ? metaVariables(meta) : []));
  return name.replace(VARIABLE, (written, variable: string) => {
    const value = [known, ...metas].find((source) => source.has(variable))?.get(variable);
    return value === undefined || value.length > VALUE_LENGTH_MAX ? written : value;
  });
}

/** Cached, because a job can have thousands of services and of keys. */
const variablesOfMeta = new WeakMap<object, ReadonlyMap<string, string>>();

function metaVariables(meta: Readonly<Record<string, string>>): ReadonlyMap<string, string> {
  let variables = variablesOfMeta.get(meta);
  variables ??= new Map(
    Object.entries(meta).flatMap(([key, value]) => [key, key.toUpperCase()].map((one) => [`NOMAD_META_${one}`, value])),
  );
  variablesOfMeta.set(meta, variables);
  return variables;
}

/** A name with `*` for each variable. */
export const serviceNamePattern = (name: string): string => name.replace(VARIABLE, "*");

/**
 * The owned names of a job's services, each with `consul` if any service of that name has this provider. A name keeps
 * the variables of the node, because the same text in two jobs gives the same name. A name with a variable of the task
 * is left out: the servers decide about it when a node registers it.
 */
export function declaredServiceNames(job: Job): Map<string, "consul" | "nomad"> {
  const names = new Map<string, "consul" | "nomad">();
  for (const group of job.TaskGroups ?? [])
    for (const task of [undefined, ...(group.Tasks ?? [])])
      for (const { Name, Provider } of (task ?? group).Services ?? []) {
        const resolved = resolveServiceName(Name, { job, group, task });
        if (TASK_VARIABLE.test(resolved)) continue;
        const name = ownedName(resolved);
        if (names.get(name) !== "consul") names.set(name, Provider === "nomad" ? "nomad" : "consul");
      }
  return names;
}

/**
 * The names that a stored job holds for its namespace. A child holds none, because nobody has checked the metadata of
 * its dispatch. In the cluster that a held job comes from, services of Nomad's provider are not in Consul's catalog.
 */
export function heldServiceNames(job: Job): string[] {
  if (job.ParentID || !job.TaskGroups?.some(hasServices)) return [];
  const unlisted = new Set(job.UnlistedServices);
  return [...declaredServiceNames(job)]
    .filter(([name, provider]) => !unlisted.has(name) && !(provider === "nomad" && isHeld(job)))
    .map(([name]) => name);
}

/** A check with a warning is no failure. */
export const passesChecks = ({ Checks }: Pick<ServiceRegistration, "Checks">): boolean =>
  (Checks ?? []).every(({ Status }) => Status === "passing" || Status === "warning");

/** The port number for a service's label, which is a number unless it names `port`. Only `isInside` applies `To`. */
export function servicePort(
  port: Pick<AllocatedPort, "Value" | "To"> | undefined,
  label: string,
  isInside: boolean,
): number {
  if (!port) return /^\d+$/.test(label) ? Number(label) : 0;
  return isInside && port.To && port.To > 0 ? port.To : port.Value;
}
