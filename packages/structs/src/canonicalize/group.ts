import { must } from "@steppe/shared";
import { DEFAULT_RESTART, DEFAULT_UPDATE } from "../defaults.js";
import type { Constraint } from "../objects/constraint.js";
import { servicesOf } from "../objects/jobs/job-parts.js";
import { findGroup } from "../objects/jobs/find-group.js";
import type { Job } from "../objects/jobs/job.js";
import type { MigrateStrategy, ReschedulePolicy, UpdateStrategy } from "../objects/jobs/policies.js";
import type { TaskGroup } from "../objects/jobs/task-group.js";
import { httpsServicesOf } from "../rules/https.js";
import { nodeFeaturesOf } from "../rules/jobs/job-features.js";
import type { Input } from "../schema/builders.js";
import { merge, mergeMigrate, mergeUpdate } from "./merge.js";
import { canonicalConnect } from "./mesh.js";
import { canonicalNetwork } from "./network.js";
import { canonicalService } from "./service.js";
import { canonicalTask } from "./task.js";

/** What canonicalization needs besides the job. Without `uuid`, new scaling policies keep an empty ID. */
export interface CanonicalizeContext {
  /** The submission time in nanoseconds. 0 keeps the input's `SubmitTime`. */
  nowNs?: number;
  region?: string;
  namespace?: string;
  /** The job that is currently registered under this ID, so that scaling policies keep their IDs. */
  existing?: Job | undefined;
  uuid?: () => string;
}

/** The defaults that a group inherits from its job. */
export interface JobDefaults {
  job: Job;
  update: UpdateStrategy | null;
  migrate: MigrateStrategy | null;
  reschedule: ReschedulePolicy | null;
  context: CanonicalizeContext;
}

/** The proxies need time to learn that an instance is leaving, and its open requests need time to end. */
const HTTPS_SHUTDOWN_DELAY_NS = 5e9;

const NOMAD_SERVICES: Readonly<Constraint> = Object.freeze({
  LTarget: "${attr.nomad.service_discovery}",
  RTarget: "true",
  Operand: "=",
});
const CONSUL_SERVICES: Readonly<Constraint> = Object.freeze({
  LTarget: "${attr.consul.version}",
  RTarget: ">= 1.8.0",
  Operand: "semver",
});
const VAULT: Readonly<Constraint> = Object.freeze({
  LTarget: "${attr.vault.version}",
  RTarget: ">= 0.6.1",
  Operand: "semver",
});

/** Fills in a group's defaults in place. `input` is the group as the client sent it. */
export function canonicalGroup(input: Input<TaskGroup>, group: TaskGroup, defaults: JobDefaults): void {
  const { job } = defaults;
  if (input.Count === null || input.Count === undefined) group.Count = input.Scaling?.Min ?? 1;
  canonicalPolicies(input, group, defaults);
  canonicalScaling(input, group, defaults);
  if (group.Disconnect) group.Disconnect.Replace ??= true;
  group.PreventRescheduleOnLost = input.PreventRescheduleOnLost ?? false;
  for (const [name, volume] of Object.entries(group.Volumes ?? {})) volume.Name ||= name;
  group.Networks?.forEach(canonicalNetwork);
  group.Services?.forEach((service, i) => canonicalService(input.Services?.[i] ?? {}, service, { job, group }));
  for (let i = 0; i < group.Tasks.length; i++) {
    const task = group.Tasks[i];
    if (task) canonicalTask(input.Tasks?.[i] ?? {}, task, { job, group });
  }
  if (httpsServicesOf(group).length > 0) group.ShutdownDelay ??= HTTPS_SHUTDOWN_DELAY_NS;
  canonicalConnect(group, job);
  addImplicitConstraints(group, job);
}

function canonicalPolicies(input: Input<TaskGroup>, group: TaskGroup, defaults: JobDefaults): void {
  const { job } = defaults;
  const base = must(DEFAULT_RESTART[job.Type] ?? DEFAULT_RESTART["service"], "service jobs have a restart policy");
  group.RestartPolicy = merge(base, input.RestartPolicy);
  group.RestartPolicy.Mode ||= base.Mode;
  group.Update = defaults.update || input.Update ? mergeUpdate(defaults.update ?? DEFAULT_UPDATE, input.Update) : null;
  group.Migrate = defaults.migrate ? mergeMigrate(defaults.migrate, input.Migrate) : group.Migrate;
  // System and sysbatch jobs have no default. Keep any policy that the client sent, so that validation rejects it.
  if (defaults.reschedule) group.ReschedulePolicy = merge(defaults.reschedule, input.ReschedulePolicy);
}

function canonicalScaling(input: Input<TaskGroup>, group: TaskGroup, { job, context }: JobDefaults): void {
  const policy = group.Scaling;
  if (!policy) return;
  if (input.Scaling?.Min === null || input.Scaling?.Min === undefined) policy.Min = group.Count;
  policy.Target = { Namespace: job.Namespace, Job: job.ID, Group: group.Name };
  const before = findGroup(context.existing, group.Name)?.Scaling;
  policy.ID = before?.ID || policy.ID || (context.uuid?.() ?? "");
}

/** Adds the node constraints that the group's services and Vault blocks imply. */
function addImplicitConstraints(group: TaskGroup, job: Job): void {
  const services = servicesOf(group);
  const needed: Readonly<Constraint>[] = [];
  if (group.Tasks.some((task) => task.Vault)) needed.push(VAULT);
  if (services.some((service) => service.Provider === "nomad")) needed.push(NOMAD_SERVICES);
  if (services.some((service) => service.Provider === "consul")) needed.push(CONSUL_SERVICES);
  for (const RTarget of nodeFeaturesOf(group, job))
    needed.push({ LTarget: "${attr.steppe.features}", RTarget, Operand: "set_contains" });
  for (const constraint of needed) {
    const present = (group.Constraints ?? []).some(
      (other) =>
        other.LTarget === constraint.LTarget &&
        other.RTarget === constraint.RTarget &&
        other.Operand === constraint.Operand,
    );
    if (!present) group.Constraints = [...(group.Constraints ?? []), { ...constraint }];
  }
}
