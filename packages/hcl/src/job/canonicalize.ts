import { must } from "@steppe/shared";
import {
  DEFAULT_CPU_MHZ,
  DEFAULT_MIGRATE,
  DEFAULT_RESCHEDULE,
  DEFAULT_RESTART,
  DEFAULT_UPDATE,
} from "@steppe/structs/defaults";

import type { BlockSpec, Values } from "./block.js";
import { emptyBlock } from "./empty.js";
import { JOB } from "./job-blocks.js";

/** Fills in the canonical values from the spec, in this block and its nested blocks. */
function fillBlock(spec: BlockSpec, before: Values): Values {
  const values = { ...before, ...spec.canonicalConstants };
  for (const { name, initial, canonical } of Object.values(spec.attributes ?? {})) {
    if (canonical !== undefined && values[name] === initial) values[name] = canonical;
  }
  for (const { name, block, cardinality, canonical } of Object.values(spec.blocks ?? {})) {
    const value = values[name];
    if (value === undefined) continue;
    if (value === null) {
      if (canonical === true) values[name] = fillBlock(block, emptyBlock(block));
    } else if (cardinality === "one") values[name] = fillBlock(block, value as Values);
    else if (cardinality === "list") values[name] = (value as Values[]).map((one) => fillBlock(block, one));
    else
      values[name] = Object.fromEntries(
        Object.entries(value as Record<string, Values>).map(([label, one]) => [label, fillBlock(block, one)]),
      );
  }
  return values;
}

/** Returns `base`, overridden by the block's non-null values. */
function merge(base: object, block: unknown): Values {
  return { ...base, ...Object.fromEntries(Object.entries(block ?? {}).filter(([, value]) => value !== null)) };
}

/**
 * Fills in a parsed job's defaults, as a client does before it submits the job. On registration the server also adds
 * implied constraints and drops the fields that it does not store.
 */
export function canonicalizeParsedJob(parsed: Values): Values {
  const job = fillBlock(JOB, parsed);
  const type = job["Type"] as string;
  const hasRollingUpdates = type === "service" || type === "system";
  const update = hasRollingUpdates || job["Update"] !== null ? merge(DEFAULT_UPDATE, job["Update"]) : null;
  const defaults = {
    update,
    migrate: type === "service" || job["Migrate"] !== null ? merge(DEFAULT_MIGRATE, job["Migrate"]) : null,
    reschedule: DEFAULT_RESCHEDULE[type] === undefined ? null : merge(DEFAULT_RESCHEDULE[type], job["Reschedule"]),
    restart: merge(must(DEFAULT_RESTART[type] ?? DEFAULT_RESTART["service"], "services have a restart policy"), null),
  };
  const groups = (job["TaskGroups"] ?? []) as Values[];
  const periodic = job["Periodic"] as Values | null;
  return {
    ...job,
    Update: update,
    Periodic: periodic === null ? null : { ...periodic, Specs: periodic["Specs"] ?? [] },
    TaskGroups: groups.map((group) => canonicalGroup(group, defaults, String(job["Name"]))),
  };
}

interface Defaults {
  readonly update: Values | null;
  readonly migrate: Values | null;
  readonly reschedule: Values | null;
  readonly restart: Values;
}

function canonicalGroup(group: Values, defaults: Defaults, jobName: string): Values {
  const scaling = group["Scaling"] as Values | null;
  const count = group["Count"] ?? scaling?.["Min"] ?? 1;
  const restart = merge(defaults.restart, group["RestartPolicy"]);
  const name = `${jobName}-${String(group["Name"])}`;
  const { update, migrate, reschedule } = defaults;
  return {
    ...group,
    Count: count,
    Scaling: scaling === null ? null : { ...scaling, Min: scaling["Min"] ?? count },
    RestartPolicy: restart,
    Update: update === null && group["Update"] === null ? null : merge(update ?? DEFAULT_UPDATE, group["Update"]),
    Migrate: migrate === null ? group["Migrate"] : merge(migrate, group["Migrate"]),
    ReschedulePolicy: reschedule === null ? group["ReschedulePolicy"] : merge(reschedule, group["ReschedulePolicy"]),
    Services: services(group, name),
    Tasks: (group["Tasks"] as Values[] | null)?.map((task) => canonicalTask(task, restart, name)) ?? null,
  };
}

function canonicalTask(task: Values, restart: Values, groupName: string): Values {
  const resources = must(task["Resources"] as Values | null, "a canonical task has resources");
  return {
    ...task,
    Resources: { ...resources, CPU: resources["CPU"] ?? (resources["Cores"] === 0 ? DEFAULT_CPU_MHZ : null) },
    RestartPolicy: merge(restart, task["RestartPolicy"]),
    Services: services(task, `${groupName}-${String(task["Name"])}`),
  };
}

/** Checks inherit unset fields from their service. An unnamed service is named after its job, group and task. */
function services(parent: Values, name: string): Values[] | null {
  const all = parent["Services"] as Values[] | null;
  return (
    all?.map((service) => ({
      ...service,
      Name: service["Name"] || name,
      Checks:
        (service["Checks"] as Values[] | null)?.map((check) => ({
          ...check,
          OnUpdate: check["OnUpdate"] || service["OnUpdate"],
          CheckRestart: check["CheckRestart"] ?? service["CheckRestart"],
        })) ?? null,
    })) ?? null
  );
}
