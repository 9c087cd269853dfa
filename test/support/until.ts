/** How long a condition may take on a machine that does other things too. It never decides what is right. */
export const PATIENCE_MS = process.env["STEPPE_TEST_TIER"] === "quick" ? 60_000 : 300_000;

/** Each returns text that explains a failed wait, such as the end of an agent's log. */
export const witnesses = new Set<() => string>();

/** Thrown by a condition that is not met yet, to say what it has seen instead. */
export class NotYet extends Error {}

/** For `.catch(notYet)`, where a client or a command has no better way to say "not yet" than to fail. */
export function notYet(cause: unknown): never {
  throw new NotYet(String(cause), { cause });
}

/** The error for an HTTP response that is no success. It is a `NotYet` if waiting can change the response. */
export function statusError(request: string, status: number, text: string): Error {
  const canChange = status === 404 || status === 429 || status >= 500;
  return new (canChange ? NotYet : Error)(`${request}: ${status} ${text}`);
}

/** The JSON of a successful response to `fetch`. */
export async function jsonOf<T>(response: Response): Promise<T> {
  if (!response.ok) throw statusError(response.url, response.status, await response.text());
  return (await response.json()) as T;
}

/** Codes and names of errors which mean that a server does not respond yet, or that a file or a name does not exist yet. */
const TRANSIENT = new Set([
  "ECONNREFUSED",
  "ECONNRESET",
  "EHOSTUNREACH",
  "ENODATA",
  "ENOENT",
  "ENOTFOUND",
  "EPIPE",
  "ESERVFAIL",
  "ETIMEDOUT",
  "ETIMEOUT",
  "TimeoutError",
  "UND_ERR_CONNECT_TIMEOUT",
  "UND_ERR_SOCKET",
]);

function meansNotYet(error: unknown): boolean {
  if (error instanceof NotYet) return true;
  if (typeof error !== "object" || error === null) return false;
  const { code, name, cause } = error as { code?: string; name?: string; cause?: unknown };
  return TRANSIENT.has(code ?? "") || TRANSIENT.has(name ?? "") || meansNotYet(cause);
}

/**
 * Calls `check` until it returns a truthy value, and returns that. It retries after a `NotYet`, a connection error and a
 * missing file. Any other error, a failed `expect` too, fails the test at once.
 */
export async function until<T>(
  check: () => T | Promise<T>,
  what = String(check),
  patienceMs = PATIENCE_MS,
): Promise<Exclude<NonNullable<T>, false>> {
  const beganMs = performance.now();
  const endMs = beganMs + patienceMs;
  let lastError: unknown;
  do {
    try {
      const value = await check();
      if (value) return value as Exclude<NonNullable<T>, false>;
      lastError = undefined;
    } catch (error) {
      if (!meansNotYet(error)) fail(`while waiting for ${what}`, error);
      lastError = error;
    }
    // A long wait polls less often, so that it leaves the processors to the programs that it waits for.
    const pauseMs = Math.min(10 + (performance.now() - beganMs) / 20, 100);
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  } while (performance.now() < endMs);
  fail(`waited ${patienceMs / 1000} s in vain for ${what}`, lastError);
}

function fail(message: string, cause: unknown): never {
  for (const witness of witnesses) process.stderr.write(`${witness()}\n`);
  throw new Error(cause === undefined ? message : `${message}: ${String(cause)}`, { cause });
}
