/**
 * Signals a task's program, which decides what its children get. Only SIGKILL goes to its process group. Returns false
 * if the task has exited.
 */
export function signalTask(pid: number, signal: string): boolean {
  // Between fork and its setsid call the task has no process group of its own yet.
  return (signal === "SIGKILL" && sendSignal(-pid, signal)) || sendSignal(pid, signal);
}

export function sendSignal(pid: number, signal: string): boolean {
  try {
    return process.kill(pid, signal);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ESRCH") return false;
    throw error;
  }
}
