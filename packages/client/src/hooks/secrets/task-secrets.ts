import { execFile } from "node:child_process";
import * as path from "node:path";

import { Backoff, type Clock, errorMessage, pause, type Random } from "@steppe/shared";
import type { Task } from "@steppe/structs";

import { errors } from "../../errors/index.js";
import { PROVIDER_NAME } from "../../fingerprint/secret-providers.js";
import { hasStatus, type ServerPool } from "../../servers/server-pool.js";
import { encodePath, type VariableResponse } from "../../servers/variables.js";

const TIMEOUT_MS = 15_000;
/** The wait time of a blocking query for a variable that does not exist yet. */
const QUERY_WAIT_MS = 60_000;
const RESPONSE_BYTES_MAX = 1024 * 1024;

/**
 * Variables that make a loader, shell or interpreter run other code, as listed by sudo (sudoers(5), "env_delete"). Jobs
 * must not set them, because providers run with the agent's privileges.
 */
const UNSAFE_VARIABLES =
  /^(LD_|GLIBC_|GCONV_|MALLOC_|BASH|PYTHON|PERL|RUBY|NODE_|GIT_|SSL|OPENSSL_|(PATH|HOME|ENV|IFS|PS4|SHELLOPTS|FPATH|ZDOTDIR|_?J.*_OPTIONS|CDPATH)$)/i;

export type Secret = NonNullable<Task["Secrets"]>[number];

export interface SecretSources {
  readonly pool: ServerPool;
  readonly namespace: string;
  readonly token: string;
  /** The directory of the secret provider plugins, each named after its provider. */
  readonly providersDirectory: string;
  readonly signal: AbortSignal;
  /** A variable that does not exist is waited for. `onMissing` gets its name as a template would show it. */
  readonly wait: { readonly clock: Clock; readonly random: Random; readonly onMissing: (label: string) => void };
}

/** Reads a task's `secret` blocks into values named `secret.NAME.KEY`. @throws `secretFailed`, which is recoverable */
export async function readSecrets(secrets: readonly Secret[], sources: SecretSources): Promise<Record<string, string>> {
  const found: Record<string, string> = {};
  for (const secret of secrets) {
    const { Name: name, Provider: provider } = secret;
    try {
      const items = provider === "nomad" ? await readVariable(secret, sources) : await runProvider(secret, sources);
      for (const [key, value] of Object.entries(items)) found[`secret.${name}.${key}`] = String(value);
    } catch (error) {
      const failure = errors.secretFailed({ name, reason: errorMessage(error) }, error);
      throw Object.assign(failure, { recoverable: true });
    }
  }
  return found;
}

async function readVariable({ Path: secretPath, Config: config }: Secret, sources: SecretSources): Promise<object> {
  const { pool, signal, wait } = sources;
  const namespace = config?.["namespace"] || sources.namespace;
  const read = (index?: number) =>
    pool.request<VariableResponse | null>({
      method: "GET",
      path: `/v1/var/${encodePath(secretPath)}?namespace=${encodeURIComponent(namespace)}${index === undefined ? "" : `&index=${index}&wait=${QUERY_WAIT_MS}ms`}`,
      timeoutMs: index === undefined ? TIMEOUT_MS : QUERY_WAIT_MS + TIMEOUT_MS,
      token: sources.token,
      signal,
      nullIfMissing: true,
    });
  let response = await read();
  if (response.data) return response.data.Items;
  wait.onMissing(`nomad.var.block(${secretPath}@${namespace})`);
  const retry = new Backoff({ minMs: 250, maxMs: 10_000, random: wait.random });
  while (!response.data) {
    try {
      response = await read(response.index);
      retry.reset();
    } catch (error) {
      if (signal.aborted || hasStatus(error, 403)) throw error;
      await pause(wait.clock, retry.nextMs(), signal);
    }
  }
  return response.data.Items;
}

/**
 * `PROVIDER fetch PATH` prints `{"result": {KEY: VALUE}}` or `{"error": TEXT}` (developer.hashicorp.com/nomad, "Create
 * a secret provider plugin").
 */
async function runProvider(secret: Secret, { providersDirectory, signal }: SecretSources): Promise<object> {
  const { Provider: provider, Path: secretPath, Env: env } = secret;
  const unsafe = Object.keys(env ?? {}).find((name) => UNSAFE_VARIABLES.test(name));
  if (unsafe !== undefined) throw new Error(`a job cannot set ${unsafe} for a provider: the node's operator can`);
  const program = path.join(providersDirectory, provider);
  if (!PROVIDER_NAME.test(provider)) throw new Error(`${JSON.stringify(provider)} is not a valid provider name`);
  const text = await new Promise<string>((resolve, reject) => {
    const options = {
      env: { PATH: process.env["PATH"], ...env },
      timeout: TIMEOUT_MS,
      maxBuffer: RESPONSE_BYTES_MAX,
      signal,
    };
    execFile(program, ["fetch", secretPath], options, (error, output) => {
      if ((error as NodeJS.ErrnoException | null)?.code === "ENOENT")
        reject(new Error(`there is no provider ${provider} on this node: keep it in a variable, and say "nomad"`));
      // Only the JSON response's error is shown, because the program's other output may contain a secret.
      else if (error && output.trim() === "") reject(new Error(`${provider} has failed without a reason`));
      else resolve(output);
    });
  });
  let response: { result?: object; error?: string } | null;
  try {
    response = JSON.parse(text) as typeof response;
  } catch {
    throw new Error(`the answer of ${provider} is not valid JSON`);
  }
  if (response?.error) throw new Error(response.error);
  if (typeof response?.result !== "object") throw new Error(`the answer of ${provider} has no result`);
  return response.result;
}
