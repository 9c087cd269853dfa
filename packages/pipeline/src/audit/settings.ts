/** A file that events are written to. */
export interface AuditSink {
  readonly name: string;
  /** If an event cannot be written, `enforced` rejects the request, and `best-effort` serves it and logs an error. */
  readonly deliveryGuarantee: "enforced" | "best-effort";
  readonly path: string;
  /** The file is rotated when it reaches this size, or the age `rotateMs`. 0 disables either limit. */
  readonly rotateBytes: number;
  readonly rotateMs: number;
  /** How many files are kept besides the current one; 0 for all. */
  readonly rotateFilesMax: number;
  /** Permissions of the files. */
  readonly mode: number;
}

/** Excludes the events that match all three lists of glob patterns. */
export interface AuditFilter {
  readonly endpoints: readonly string[];
  readonly stages: readonly string[];
  readonly operations: readonly string[];
}

/** The agent's `audit` block, with defaults applied. */
export interface AuditSettings {
  readonly sinks: readonly AuditSink[];
  readonly filters: readonly AuditFilter[];
}
