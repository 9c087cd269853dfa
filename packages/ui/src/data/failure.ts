/** A failed request. `status` is 0 if no response arrived. */
export interface Failure {
  readonly status: number;
  readonly message: string;
}

export class RequestError extends Error implements Failure {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.name = "RequestError";
    this.status = status;
  }
}

/** The error for a failed response. A JSON body is never shown: it is not a message, and may contain secrets. */
export function responseError({ status, statusText }: Response, text: string): RequestError {
  const message = text.trim().slice(0, 2000);
  const isData = /^[{[]/.test(message);
  return new RequestError(status, isData || message === "" ? `${status} ${statusText}`.trim() : message);
}

export function failureOf(error: unknown): Failure {
  if (error instanceof RequestError) return { status: error.status, message: error.message };
  if (error instanceof TypeError) return { status: 0, message: "The agent does not answer" };
  return { status: 0, message: error instanceof Error ? error.message : String(error) };
}

const NO_LEADER = /no cluster leader|leadership lost|no leader/i;

export const isWithoutLeader = ({ message }: Failure): boolean => NO_LEADER.test(message);

export const isAclDisabled = ({ message }: Failure): boolean => /acl.*(disabled|not enabled)/i.test(message);

export const isDenied = ({ status }: Failure): boolean => status === 401 || status === 403;

/** Whether a later retry may succeed without any action by the user. */
export function isTransient(failure: Failure): boolean {
  return failure.status === 0 || failure.status === 429 || failure.status >= 500;
}

/** Advice for the user on how to resolve the failure. */
export function adviceFor(failure: Failure): string {
  const { status } = failure;
  if (isWithoutLeader(failure))
    return "The servers are electing a leader. This takes a few seconds. If it takes longer, check that most servers run: steppe server members.";
  if (status === 0)
    return "The page keeps trying. If this continues, check the agent that serves this page, and the network.";
  if (isDenied(failure)) return "Your token does not allow this. Sign in with another one, or ask an administrator.";
  if (status === 404) return "It may have been deleted, or be in another namespace or region.";
  if (status === 409) return "Somebody else has changed it. Reload it and make your change again.";
  if (status === 413) return "The request is too large.";
  if (status === 429) return "There are too many requests. Wait a moment.";
  if (status === 501) return "This cluster does not support it.";
  if (status >= 500) return "Try again. If this continues, look at the servers' log: steppe monitor.";
  return "Correct it and try again.";
}
