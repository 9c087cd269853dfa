/** Waits for work that cannot be cancelled, or that several tasks share. After an abort the work continues. */
export async function waitUnlessAborted<T>(signal: AbortSignal, work: () => Promise<T>): Promise<T> {
  signal.throwIfAborted();
  let onAbort = (): void => undefined;
  const aborted = new Promise<undefined>((resolve) => (onAbort = () => resolve(undefined)));
  signal.addEventListener("abort", onAbort);
  const result = await Promise.race([work(), aborted]).finally(() => signal.removeEventListener("abort", onAbort));
  signal.throwIfAborted();
  return result as T;
}

export const aborted = (signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => (signal.aborted ? resolve() : signal.addEventListener("abort", () => resolve())));
