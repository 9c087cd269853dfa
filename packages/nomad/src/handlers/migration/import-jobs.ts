import { type Importer, importErrors, type ImportScope, type ServerContext } from "@steppe/server-context";
import { errorMessage, SteppeError, yieldToEventLoop } from "@steppe/shared";
import type { ImportValue } from "@steppe/state";
import {
  always,
  any,
  canonicalizeJob,
  decode,
  decodeJob,
  inputWarnings,
  isHeld,
  isParameterized,
  isPeriodic,
  type Job,
  JOB_HELD,
  JobStatus,
  JobSubmissionSchema,
  JobType,
  list,
  placementProblems,
  struct,
  taskRoleName,
  validateJob,
} from "@steppe/structs";
import { templateProblems } from "@steppe/template";

import { dryRun } from "../jobs/plans.js";
import { checkedInput } from "../jobs/registration.js";
import { consulObstacles } from "../services/consul-checks.js";
import { checkVaultUse } from "../vault.js";

const VERSIONS_MAX = 256;

const JobImportSchema = struct("JobImport", {
  /** Newest first. */
  Versions: always(list(any()), []),
  Submissions: always(list(JobSubmissionSchema), []),
});

const refuse = (reason: string): Error => importErrors.importRefused({ reason });

/** Imports a job with its history. The copy is always stopped, and has no evaluation. */
export const jobImporter: Importer<"job"> = {
  admit: admitJob,

  obstacle: async (context, { row }, planned) => {
    if (!isHeld(row)) return undefined;
    // A periodic or parameterized job places nothing itself, so its child is planned.
    const job = { ...withoutPlannedVolumes(row, planned), Stop: false, Periodic: null, ParameterizedJob: null };
    const { evaluation, plan } = await dryRun(context, context.state.snapshotView(), job);
    const annotations = plan?.annotations ?? evaluation?.PlanAnnotations;
    const placement = placementProblems(job, { FailedTGAllocs: evaluation?.FailedTGAllocs, Annotations: annotations });
    const hasRole = planned.has(`consulRole/${taskRoleName(job.Namespace)}`);
    return [...placement, ...checkVaultUse(context, job).errors, ...consulObstacles(context, job, hasRole)].join("; ");
  },
};

function withoutPlannedVolumes(job: Job, planned: ReadonlySet<string>): Job {
  const TaskGroups = job.TaskGroups.map((group) => {
    const others = Object.entries(group.Volumes ?? {}).filter(([, { Type, Source, PerAlloc }]) => {
      const name = `${Type === "csi" ? "csiVolume" : "volume"}/${job.Namespace}/${Source}`;
      return !planned.has(PerAlloc ? `${name}[0]` : name);
    });
    return { ...group, Volumes: Object.fromEntries(others) };
  });
  return { ...job, TaskGroups };
}

async function admitJob(value: unknown, { context, note }: ImportScope): Promise<ImportValue<"job">> {
  const { Versions: given, Submissions: files } = decode(JobImportSchema, value);
  if (given.length === 0 || given.length > VERSIONS_MAX) throw refuse(`a job has 1 to ${VERSIONS_MAX} versions`);
  const { job: current, warnings } = admitVersion(context, given[0]);
  if (current.ParentID !== "") throw refuse("a launched or dispatched job stays in its cluster");
  for (const warning of warnings) note("warning", warning);
  const versions: Job[] = [];
  for (const older of given.slice(1)) {
    await yieldToEventLoop(context.clock);
    try {
      const { job } = admitVersion(context, older);
      const isInOrder = job.Version < (versions.at(-1) ?? current).Version;
      if (job.ID !== current.ID || job.Namespace !== current.Namespace || !isInOrder)
        throw refuse("it is out of order, or of another job");
      versions.push(job);
    } catch (error) {
      if (!(error instanceof SteppeError)) throw error;
      note("loss", `version ${Number((older as Partial<Job> | null)?.Version)} is not copied: ${errorMessage(error)}`);
    }
  }
  const numbers = new Set([current, ...versions].map(({ Version }) => Version));
  const submissions = files
    .filter(({ Version }) => numbers.has(Version))
    .map((file) => ({ ...file, Namespace: current.Namespace, JobID: current.ID }));
  const row = { ...current, Stop: true, Status: JobStatus.dead, StatusDescription: describe(current) };
  return { row, versions, submissions };
}

/** Only a job that keeps running is held. Switching a batch job would run it a second time. */
function describe(job: Job): string {
  if (job.Stop) return "";
  const isBatch = job.Type === JobType.batch || job.Type === JobType.sysbatch;
  return isBatch && !isPeriodic(job) && !isParameterized(job) ? "it was run in the old cluster" : JOB_HELD;
}

/** Checks one version by itself. What depends on this cluster's nodes and settings is checked when it is started. */
function admitVersion({ config, random }: ServerContext, value: unknown): { job: Job; warnings: string[] } {
  const input = checkedInput(value && decodeJob(value));
  const job = canonicalizeJob({ ...input, Region: config.region }, { uuid: () => random.uuid() });
  const verdict = validateJob(job);
  const problems = [...verdict.errors, ...templateProblems(job)];
  if (problems.length > 0) throw refuse(problems.join("; ").replaceAll(/\s+/g, " "));
  return { job, warnings: [...verdict.warnings, ...inputWarnings(input)] };
}
