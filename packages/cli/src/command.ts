import type { FlagKind, FlagSpec, FlagSpecs } from "./flags.js";
import type { CommandOutline, Invocation } from "./invocation.js";

/** One row of the command table. */
export interface Command extends CommandOutline {
  /** All words after the first argument are arguments, even if they look like flags: `alloc exec ALLOC ls -l`. */
  readonly rawArguments?: boolean;
  /** For a caller who gives too many arguments, if the call without them would do harm. */
  readonly surplusAdvice?: string;
  /** Imports the handler and runs it, so that other commands' code is never loaded. Resolves with the exit code. */
  readonly run: (invocation: Invocation) => Promise<number>;
}

/** The flags that all commands accept. */
export const CONNECTION_FLAGS: FlagSpecs = {
  address: { kind: "text", help: "the agent's address (NOMAD_ADDR, STEPPE_ADDR; http://127.0.0.1:4646)" },
  context: { kind: "text", help: "a stored cluster, in place of the variables (STEPPE_CONTEXT)" },
  region: { kind: "text", help: "the region (NOMAD_REGION)" },
  namespace: { kind: "text", help: "the namespace (NOMAD_NAMESPACE; default)" },
  token: { kind: "text", help: "the ACL token (NOMAD_TOKEN)" },
  stale: { kind: "switch", help: "read from any server, even without a leader; the answer may be old" },
  "ca-cert": { kind: "text", help: "a CA certificate file (NOMAD_CACERT)" },
  "ca-path": { kind: "text", help: "a directory of CA certificates (NOMAD_CAPATH)" },
  "client-cert": { kind: "text", help: "your certificate file (NOMAD_CLIENT_CERT)" },
  "client-key": { kind: "text", help: "your key file (NOMAD_CLIENT_KEY)" },
  "tls-server-name": { kind: "text", help: "the name to expect in the server's certificate (NOMAD_TLS_SERVER_NAME)" },
  "tls-skip-verify": { kind: "switch", help: "accept any certificate (NOMAD_SKIP_VERIFY)" },
  ui: { kind: "switch", isIgnored: true, help: "accepted for compatibility: `steppe ui` opens the web interface" },
  "no-color": { kind: "switch", help: "no colours (NO_COLOR, NOMAD_CLI_NO_COLOR)" },
  "force-color": { kind: "switch", help: "colours even without a terminal (NOMAD_CLI_FORCE_COLOR)" },
};

export const flag = {
  switch: (help: string): FlagSpec => ({ kind: "switch", help }),
  text: (help: string): FlagSpec => ({ kind: "text", help }),
  number: (help: string): FlagSpec => ({ kind: "number", help }),
  duration: (help: string): FlagSpec => ({ kind: "duration", help }),
  list: (help: string): FlagSpec => ({ kind: "list", help }),
  short: (letter: string, spec: FlagSpec): FlagSpec => ({
    ...spec,
    short: letter,
    help: `${spec.help}; also -${letter}`,
  }),
  /** A flag of Nomad's that asks for something that Steppe does not do. Using it gives a warning. */
  ignored: (kind: FlagKind, reason?: string): FlagSpec => ({
    kind,
    help: `accepted for compatibility${reason === undefined ? "" : `: ${reason}`}`,
    isIgnored: true,
  }),
};

export const OUTPUT_FLAGS: FlagSpecs = {
  json: flag.switch("print the answer as JSON"),
  t: flag.text("print the answer through a Go template"),
};

export const VERBOSE: FlagSpecs = { verbose: flag.switch("full IDs and all details") };

/** For a command that deletes, stops or overwrites an object that a prefix can name: see `objects/target.ts`. */
export const CONFIRM_PREFIX: FlagSpecs = { yes: flag.switch("accept a prefix of an ID without asking") };

/** The flags of the `init` commands, which write an example file. */
export const EXAMPLE_FLAGS: FlagSpecs = { json: flag.switch("in JSON"), quiet: flag.switch("print nothing") };

/** The flags of paginated lists. */
export const PAGE_FLAGS: FlagSpecs = {
  "per-page": flag.number("rows per page"),
  "page-token": flag.text("continue at this token"),
};

export const DETACH: FlagSpecs = { detach: flag.switch("do not wait for the result") };

export const UNUSED_VERBOSE: FlagSpecs = { verbose: flag.switch("accepted for compatibility") };
