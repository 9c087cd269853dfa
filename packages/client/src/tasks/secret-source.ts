import type { TemplateFunction } from "@steppe/template";

/** Data that a template uses. `path` identifies it, and `label` names it in the task's "Missing" event. */
interface TemplateInput {
  readonly path: string;
  readonly label: string;
}

/** What a secret source can use while one template is rendered. */
export interface TemplatePass {
  readonly destination: string;
  /** Watches a path of this cluster's API. Returns null if the object does not exist, undefined if not yet fetched. */
  read(input: TemplateInput): unknown;
  /**
   * Records that the template uses data that the source watches itself. `value` is its JSON, and `replacedExpiryMs` the
   * time at which the value before it expires.
   */
  use(path: string, value: unknown, replacedExpiryMs?: number): void;
  /** Makes rendering wait for data from `read` that does not exist. */
  require(input: TemplateInput): void;
  /** Makes rendering wait for data that the source has not fetched. `failure` is empty during its first attempt. */
  lack(input: TemplateInput, failure: string): void;
}

/** Provides the template functions `secret`, `secrets` and `pkiCert` for one task. They never block. */
export interface SecretSource {
  functions(pass: TemplatePass): Record<string, TemplateFunction>;
  /** Removes the secrets that the functions have returned from an error message. */
  redact(message: string): string;
  /** Values for the function `env`, which may change while the task runs. */
  variables?(): Readonly<Record<string, string>>;
  /** Reads the keys and values of a `secret` block. */
  readonly readItems?: (path: string) => Promise<Readonly<Record<string, unknown>>>;
  /** The source for the task's replacement, if this one would watch or issue what the functions read. */
  preview?(): SecretSource;
  subscribe?(onChange: () => void): void;
  /** Stops watching everything but these paths. */
  retain?(paths: ReadonlySet<string>): void;
}
