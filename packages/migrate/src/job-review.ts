// What the copy must know about jobs beyond their revisions: which of them a switch has taken over, and which a switch
// would refuse.
import type { ImportStatus } from "@steppe/structs";

import { keyOf, mapConcurrently, type Sides } from "./clusters.js";
import { JobHistory } from "./job-history.js";
import { placesNothing } from "./job-runs.js";
import type { Original } from "./originals.js";
import { isInMesh, MESH_ADVICE, meshSplit, sharedVolume, stickyDiskLoss } from "./switch-checks.js";
import { isUnfinished, listSwitches } from "./switch-record.js";
import { baseline, hasChanged, VERSION_ADVICE } from "./version-choice.js";

export interface JobNote {
  /** The copy leaves the job alone. */
  readonly isSwitched?: boolean;
  /** A change in Nomad that only a switch can carry. */
  readonly loss?: string | undefined;
  /** Why a switch without further flags would be refused. */
  readonly refusals?: readonly string[];
}

/** Call it after the jobs were listed: a job that a switch has stopped by then has its record. */
export async function reviewJobs(
  sides: Sides,
  { originals, records }: { originals: readonly Original[]; records: ReadonlyMap<string, ImportStatus> },
): Promise<Map<string, JobNote>> {
  const switches = await listSwitches(sides.Steppe);
  const notes = new Map<string, JobNote>();
  for (const record of switches.values()) if (isUnfinished(record)) notes.set(keyOf(record), { isSwitched: true });
  const tied = originals.flatMap(({ versions: [job] = [] }) =>
    job && !job.Stop && (isInMesh(job) || job.TaskGroups.some(({ Volumes }) => Volumes)) ? job : [],
  );
  await mapConcurrently(originals, async ({ key, revision, versions = [] }) => {
    const Nomad = new JobHistory(sides.Nomad, versions);
    const { latest: job } = Nomad;
    if (job === undefined || notes.has(key)) return;
    const [copy, record] = [records.get(key), switches.get(key)];
    if (copy && (record || copy.ChangedHere)) {
      const histories = { Nomad, Steppe: await JobHistory.read(sides.Steppe, job) };
      // A job that was purged here is not wanted, whatever happens to it there.
      const isChanged =
        histories.Steppe.latest !== undefined &&
        revision !== copy.Revision &&
        (hasChanged(histories, baseline(histories, record, false), "Nomad") ||
          (record?.Ahead === "Nomad" && histories.Steppe.runs));
      const loss = "it was changed there after it was started or changed here: `steppe migrate switch` settles it";
      notes.set(key, { isSwitched: true, loss: isChanged ? loss : undefined });
    } else if (Nomad.runs && (!/batch/.test(job.Type) || placesNothing(job))) {
      const split = isInMesh(job) ? meshSplit(job, tied) : undefined;
      const objection = await Nomad.objection();
      const refusals = [
        objection && `${objection.text}: ${VERSION_ADVICE}`,
        stickyDiskLoss(job),
        sharedVolume(job, tied),
        split && `${split}: ${MESH_ADVICE}`,
      ];
      notes.set(key, { refusals: refusals.filter((text) => text !== undefined) });
    }
  });
  return notes;
}
