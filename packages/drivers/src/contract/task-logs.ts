/** The limits of a task's `logs` block, for each of its two streams. */
export interface LogRotation {
  readonly maxFiles: number;
  readonly maxBytes: number;
}

/** Where a task's output goes. Both files are in one directory. */
export interface TaskLogs {
  /** The file to append to first. Its name ends in its index, and each rotation continues with the next index. */
  readonly stdoutPath: string;
  readonly stderrPath: string;
  /** Without it, the files grow without a limit. */
  readonly rotation?: LogRotation | undefined;
  /** Where a driver that `recordsLogTimes` keeps them, in the directories `stdout` and `stderr`. */
  readonly timesDirectory?: string | undefined;
}

/** Splits `web.stdout.3` into `web.stdout` and 3. */
export function parseLogName(file: string): { name: string; index: number } {
  const [, name = file, index = "0"] = /^(.*)\.(\d+)$/s.exec(file) ?? [];
  return { name, index: Number(index) };
}
