import type { Readable } from "node:stream";

import type { RepositoryAccess } from "@steppe/structs";

/** What a server does with a repository of backups. `Restic` of `@steppe/linux` documents the methods. */
export interface Repository {
  create(): Promise<void>;
  unlock(): Promise<boolean>;
  snapshots(): Promise<{ id: string; time: string; tags?: string[] }[]>;
  saveStream(name: string, input: AsyncIterable<Uint8Array | string>, tags: readonly string[]): Promise<string>;
  forget(snapshots: readonly string[]): Promise<void>;
  check(part: string): Promise<string>;
}

export interface BackupStorage {
  open(access: RepositoryAccess, signal: AbortSignal): Repository;
  /** A snapshot of this server's state. The caller destroys the stream. */
  archiveState(signal: AbortSignal): Promise<{ readonly stream: Readable; readonly sizeBytes: number }>;
  /** The free disk space of another server. Undefined if it does not respond, or is of an older release. */
  freeBytesOf?(serverID: string): Promise<number | undefined>;
  /** `ImageBackups` of `@steppe/backup`. Absent in a context that stores no images. */
  readonly images?: {
    save(stateSnapshot: string, signal: AbortSignal): Promise<string[]>;
    expire(nowMs: number, signal: AbortSignal): Promise<void>;
  };
  /** The last report of each running operation, by its ID. Only the leader has these. */
  readonly progress: Map<string, string>;
}
