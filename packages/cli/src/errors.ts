import { defineErrors, errorMessage, escapeControls } from "@steppe/shared";

/** The command line's errors: invalid usage, and failed requests. */
export const errors = defineErrors({
  unknownFlag: { message: 'unknown flag "{flag}"{hint}; `{command} -help` lists the flags' },
  ignoredFlag: { message: "-{flag} would have no effect {why}. Nothing was done" },
  flagValue: { message: 'the flag -{flag} needs {expected}, not "{value}"' },
  flagMissing: { message: "the flag -{flag} needs a value" },
  usage: { message: "this command takes {expected}; see `{command} -help`" },
  address: { message: 'the address "{address}" must be http://HOST:PORT, https://HOST:PORT or unix://PATH' },
  unreachable: { message: "no answer from {address}: {reason} ({hint})" },
  download: { message: "cannot download {url}: {reason}" },
  refused: { message: "{text} (status {status})" },
  timedOut: { message: "no answer from {address} within {seconds} s" },
  silent: { message: "no answer from {address}, which has gone silent" },
  silentDuringWrite: {
    message: "no answer from {address}, which has gone silent. It is unknown whether the request has taken effect",
  },
  outcomeUnknown: { message: "{reason}. The work goes on in the cluster: `steppe job status` shows its outcome" },
  restoreNotBegun: {
    message:
      "the restore has failed, because the cluster has no leader. The state is unchanged. Restore again when `steppe server members` shows a leader",
  },
  restoreUnconfirmed: {
    message:
      "the connection to the leader was lost during the restore. The cluster has either its former state or the whole snapshot. Restore again when `steppe server members` shows a leader",
  },
  cutOff: { message: "the connection was lost: the agent, or the region that it asked, has stopped answering" },
  logsFailed: { message: "cannot read the logs: {reason}" },
  logsNeedUpgrade: { message: "the server is too old to merge logs: upgrade it, or use `steppe alloc logs`" },
  problemsNeedUpgrade: { message: "the server is too old for this command: upgrade all servers of the region" },
  noRunAllocation: {
    message: 'job "{id}" has not run yet, or its runs have been collected: see `steppe job status{flags} {id}`',
  },
  badAnswer: { message: "the answer of {path} is not JSON: {reason}" },
  file: { message: "cannot read {path}: {reason}" },
  unwritten: { message: "cannot write {path}: {reason}" },
  body: { message: "cannot read the request's body: {reason}" },
  notFound: { message: 'no {kind} with prefix or ID "{id}" found' },
  notFoundWithHint: { message: 'no {kind} with prefix or ID "{id}" found; {hint}' },
  ambiguous: { message: 'prefix "{id}" matched several {kind}s:\n\n{list}' },
  ambiguousName: { message: 'several {kind}s have the name "{name}"; give the ID of one:\n\n{list}' },
  emptyArgument: { message: "a name or an ID is empty, so nothing was changed" },
  prefixOfName: { message: "{found}, which was not changed: give its whole ID" },
  unconfirmedPrefix: { message: "{found}, which was not changed: give its whole ID, or add -yes" },
  declined: { message: '"{id}" was not changed' },
  template: { message: "the template given with -t: {reason}" },
  invalid: { message: "{reason}" },
});

/** Formats an error as one line. A file system error becomes `PATH: reason`. */
export const errorLine = (error: unknown): string => escapeControls(describeError(error));

function describeError(error: unknown): string {
  const { code, syscall, path, message } = error as Partial<NodeJS.ErrnoException>;
  // This is how Node reports a response that was cut off.
  if (code === "ECONNRESET" && message === "aborted") return errors.cutOff({}).message;
  const isFileError = typeof code === "string" && typeof syscall === "string" && typeof path === "string";
  if (isFileError) return `${path}: ${fileReason(error)}`;
  // The API prints `<nil>` for a job file's error without a position, because Nomad's clients expect that.
  return code === "hclInvalid" ? errorMessage(error).replace(/^<nil>: /gm, "") : errorMessage(error);
}

/** The reason in a file system error's message, without the code, the system call and the path. */
export const fileReason = (error: unknown): string =>
  errorMessage(error)
    .replace(/^(Error: )?E[A-Z]+: /, "")
    .replace(/, [a-z]+( '.*')?$/, "");

/** Advice for a failed connection, matched against the error's code and message. The first match is used. */
const HINTS: readonly (readonly [failure: RegExp, scheme: string, hint: string])[] = [
  [/SELF_SIGNED|UNABLE_TO_(GET|VERIFY)/, "https:", "set -ca-cert or NOMAD_CACERT to the CA certificate"],
  [/CERT_NOT_YET_VALID/, "https:", "compare the clocks of this machine and that agent"],
  [/ALTNAME_INVALID/, "https:", "set -tls-server-name or NOMAD_TLS_SERVER_NAME to the name in the certificate"],
  [/CERTIFICATE_REQUIRED/, "https:", "set -client-cert and -client-key, or NOMAD_CLIENT_CERT and NOMAD_CLIENT_KEY"],
  [/WRONG_VERSION_NUMBER|EPROTO/, "https:", "if the agent does not use TLS, use http://"],
  [/socket hang up|ECONNRESET/, "http:", "if the agent uses TLS, use https://"],
  [/^/, "", "check that an agent runs there, or set -address or NOMAD_ADDR"],
];

/** The error for an unreachable agent, with advice. */
export function unreachable(address: string, error: Error & { code?: unknown; errors?: readonly Error[] }): Error {
  const reason = error.message || error.errors?.[0]?.message || String(error.code);
  const failure = `${String(error.code)} ${reason}`;
  const [, , hint = ""] = HINTS.find(([pattern, scheme]) => pattern.test(failure) && address.startsWith(scheme)) ?? [];
  return errors.unreachable({ address, reason, hint }, error);
}
