/** Skips a process that has exited meanwhile, or that this one may not signal. A negative PID is a process group. */
export function trySignal(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch {
    // The caller's other processes must still get their signal.
  }
}
