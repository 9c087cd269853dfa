export const APPROVED_VERSIONS_LOG_VERSION = 8;

/** The versions and counts that a job's groups run until its current version has taken over. */
export interface ApprovedVersions {
  readonly Namespace: string;
  readonly JobID: string;
  /** That of the job's version for which the row was written. The row says nothing about any other. */
  readonly JobModifyIndex: number;
  /** The number of a version, by group name. */
  readonly Groups: Readonly<Record<string, number>>;
  /** The last count that has taken effect, by group name. */
  readonly Counts?: Readonly<Record<string, number>>;
}
