import { WriteBack } from "@steppe/shared";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";
import type { Allocation } from "@steppe/structs";

/** Beyond this, the job whose logs were deleted longest ago is forgotten. */
const JOBS_MAX = 1000;

interface Deletion {
  /** The allocation's `CreateIndex`, which tells a purged job from a later one of the same name. */
  readonly createIndex: number;
  readonly endedMs: number;
}

/** For each job, the last allocation that this node has deleted, so that `job logs` can say what is missing. */
export class DeletedLogs {
  readonly #byJob: Map<string, Deletion>;
  readonly #saving: WriteBack;

  private constructor(file: string, entries: Iterable<[string, Deletion]>) {
    this.#byJob = new Map(entries);
    this.#saving = new WriteBack(() => writeDurably(file, JSON.stringify([...this.#byJob])));
  }

  /** A file that cannot be read counts as empty. */
  static open(file: string): Promise<DeletedLogs> {
    return readIfExists(file)
      .then((text) => new DeletedLogs(file, JSON.parse(text ?? "[]") as [string, Deletion][]))
      .catch(() => new DeletedLogs(file, []));
  }

  /** The runs of a periodic or parameterized job count for that job. */
  record({ Namespace, JobID, Job, CreateIndex }: Allocation, endedMs: number): Promise<void> {
    const key = keyOf(Namespace, Job.ParentID.split("/dispatch-")[0] || JobID);
    if (endedMs < (this.#byJob.get(key)?.endedMs ?? 0)) return Promise.resolve();
    this.#byJob.delete(key);
    this.#byJob.set(key, { createIndex: CreateIndex, endedMs });
    for (const oldest of this.#byJob.keys()) if (this.#byJob.size > JOBS_MAX) this.#byJob.delete(oldest);
    this.#saving.markDirty();
    return this.#saving.flush();
  }

  /** Undefined if the node has deleted no allocation of the job since that index. */
  endedMs(namespace: string, jobId: string, createIndex: number): number | undefined {
    const deletion = this.#byJob.get(keyOf(namespace, jobId));
    return deletion && deletion.createIndex >= createIndex ? deletion.endedMs : undefined;
  }
}

const keyOf = (namespace: string, jobId: string): string => `${namespace}/${jobId}`;
