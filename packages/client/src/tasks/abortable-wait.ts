/** Waits for work that several tasks share. A task that is killed meanwhile stops waiting, and the work continues. */
export async function waitUnlessAborted(signal: AbortSignal, work: () => Promise<unknown>): Promise<void> {
  signal.throwIfAborted();
  let onAbort = (): void => undefined;
  const aborted = new Promise<void>((resolve) => (onAbort = resolve));
  signal.addEventListener("abort", onAbort);
  await Promise.race([work(), aborted]).finally(() => signal.removeEventListener("abort", onAbort));
  signal.throwIfAborted();
}
