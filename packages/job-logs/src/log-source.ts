import type { LogOrigin } from "./frames.js";

/** A time that may be wrong by more than this is marked as estimated. */
export const EXACT_WITHIN_MS = 1000;

/** The time of the bytes of a log file between the previous mark and `offset`. A line has the time of its last byte. */
export interface TimeMark {
  readonly offset: number;
  readonly timeMs: number;
  /** The bytes were written at `timeMs` or at any time before it. */
  readonly isEstimated: boolean;
}

export interface LogFile {
  readonly index: number;
  readonly size: number;
  readonly modifiedMs: number;
  /** 0 if it is not known. */
  readonly createdMs: number;
}

/** The rotated files of one output of a task: on this node's disk, or behind the API of an older node. */
export interface LogSource {
  readonly origin: LogOrigin;
  /** The files from this index on, oldest first. Without an index, all files. */
  files(fromIndex: number | undefined): Promise<LogFile[]>;
  /** Returns fewer bytes, or none, if the file has been truncated or removed. */
  read(index: number, start: number, length: number): Promise<Buffer>;
  /**
   * Some consecutive marks of a file. They include the first one that passes the test and the one before it, or else
   * the last one. The test must be false for earlier marks, and true for later ones.
   */
  marks(index: number, isReached: (mark: TimeMark) => boolean): Promise<TimeMark[]>;
  /** Whether the task has a process, which may still complete its last line. */
  isRunning(): boolean;
  /** Whether the task will never write again. */
  hasEnded(): boolean;
}
