// Settings that decide where a job runs.
import type { Random } from "@steppe/shared";

import type { Outsider } from "../nodes/node-row.js";
import { chance, oneOf } from "./choices.js";
import { withGroups } from "./job-features.js";
import type { Release, SimulatedJob } from "./jobs.js";

interface Constrained {
  readonly Constraints?: readonly object[];
}

type Specification = Constrained & { TaskGroups: (Constrained & { Tasks: Constrained[] })[] };
type Level = "job" | "group" | "task";

const NODE_NAME = "${node.unique.name}";

/** Each holds on every node, except on one with an outsider's metadata. */
const CONSTRAINTS = [
  ["tier", "=", "gold"],
  ["tier", "!=", "lead"],
  ["tier", "regexp", "^g.+d$"],
  ["tier", "<", "lead"],
  ["tier", "<=", "gold"],
  ["level", ">", "9"],
  ["level", ">=", "10"],
  ["firmware", "version", ">= 1.2, < 1.5"],
  ["firmware", "semver", "< 1.9.0"],
  ["disks", "set_contains", "hdd,ssd"],
  ["disks", "set_contains_any", "nvme,ssd"],
  ["lab", "is_not_set", ""],
] as const;

function withChange(job: SimulatedJob, summary: string, change: (own: Specification) => object): SimulatedJob {
  const specification = (release: Release): object => change(job.specification(release) as Specification);
  return { ...job, summary: `${job.summary}, ${summary}`, specification };
}

function withConstraint(job: SimulatedJob, level: Level, summary: string, constraint: object): SimulatedJob {
  const at = <T extends Constrained>(own: Level, block: T): T =>
    own === level ? { ...block, Constraints: [...(block.Constraints ?? []), constraint] } : block;
  return withChange(job, `${summary}, in the ${level}`, (own) => ({
    ...at("job", own),
    TaskGroups: own.TaskGroups.map((group) => ({
      ...at("group", group),
      Tasks: group.Tasks.map((task) => at("task", task)),
    })),
  }));
}

/** Another pool or a missing driver needs no setting. */
export function withoutOutsider(job: SimulatedJob, outsider: Outsider | undefined, random: Random): SimulatedJob {
  const own = job.needs ? { ...job, needs: withoutOutsider(job.needs, outsider, random) } : job;
  const datacenter = oneOf(random, "dc1", "dc*");
  if (outsider === "datacenter")
    return withChange(own, `datacenters = ["${datacenter}"]`, (file) => ({ ...file, Datacenters: [datacenter] }));
  if (outsider !== "metadata") return own;
  const [key, Operand, RTarget] = oneOf<readonly [string, string, string]>(random, ...CONSTRAINTS);
  const level = oneOf<Level>(random, "job", "group", "task");
  return withConstraint(own, level, `${key} ${Operand} ${RTarget}`, { LTarget: `\${meta.${key}}`, Operand, RTarget });
}

/** The node that an `affinity` prefers. */
export const PREFERRED_NODE = "n2";

/** Two copies keep apart, which three nodes allow also beside a canary. A single copy prefers a node. */
export function withPlacementRule(job: SimulatedJob, random: Random): SimulatedJob {
  if (job.type !== "service" || job.count > 2 || ["store", "cache"].includes(job.id)) return job;
  const Affinities = [{ LTarget: NODE_NAME, Operand: "=", RTarget: PREFERRED_NODE, Weight: 100 }];
  if (job.count === 1) return withGroups(job, "affinity", () => ({ Affinities }));
  if (chance(random, 0.3))
    return withGroups(job, "spread", () => ({ Spreads: [{ Attribute: "${meta.rack}", Weight: 100 }] }));
  const level = job.id !== "shop" && chance(random, 0.5) ? "job" : "group";
  return chance(random, 0.6)
    ? withConstraint(job, level, "distinct_hosts", { LTarget: "", Operand: "distinct_hosts", RTarget: "true" })
    : withConstraint(job, level, "distinct_property", { LTarget: NODE_NAME, Operand: "distinct_property" });
}
