import { execFile } from "node:child_process";
import * as path from "node:path";

import { errorMessage } from "@steppe/shared";
import type { Task } from "@steppe/structs";

import { errors } from "../../errors/index.js";
import { PROVIDER_NAME } from "../../fingerprint/secret-providers.js";
import type { ServerPool } from "../../servers/server-pool.js";
import { encoded, type VariableAnswer } from "../../servers/variables.js";

const TIMEOUT_MS = 15_000;
const ANSWER_BYTES_MAX = 1024 * 1024;

/**
 * Variables by which a loader, a shell or an interpreter runs other code than the program's, as sudo knows them (sudoers(5), "env_delete"). Providers
 * have the agent's rights, and jobs have not.
 */
const STEERING =
  /^(LD_|GLIBC_|GCONV_|MALLOC_|BASH|PYTHON|PERL|RUBY|NODE_|GIT_|SSL|OPENSSL_|(PATH|HOME|ENV|IFS|PS4|SHELLOPTS|FPATH|ZDOTDIR|_?J.*_OPTIONS|CDPATH)$)/i;

type Secret = NonNullable<Task["Secrets"]>[number];

export interface SecretSources {
  readonly pool: ServerPool;
  readonly namespace: string;
  readonly token: string;
  /** Where the operator has put programs that read other stores, by the names of their providers. */
  readonly providersDirectory: string;
  readonly signal: AbortSignal;
}

/** What a task's `secret` blocks give: `secret.NAME.KEY`, for `${...}` in its job. @throws `secretFailed`, which may be tried again */
export async function readSecrets(secrets: readonly Secret[], sources: SecretSources): Promise<Record<string, string>> {
  const found: Record<string, string> = {};
  for (const secret of secrets) {
    const { Name: name, Provider: provider } = secret;
    try {
      const items = provider === "nomad" ? await readVariable(secret, sources) : await askProvider(secret, sources);
      for (const [key, value] of Object.entries(items)) found[`secret.${name}.${key}`] = String(value);
    } catch (error) {
      const failure = errors.secretFailed({ name, reason: errorMessage(error) }, error);
      throw Object.assign(failure, { recoverable: true });
    }
  }
  return found;
}

async function readVariable({ Path: place, Config: config }: Secret, sources: SecretSources): Promise<object> {
  const { pool, token, signal } = sources;
  const namespace = config?.["namespace"] || sources.namespace;
  const answer = await pool.request<VariableAnswer | null>({
    method: "GET",
    path: `/v1/var/${encoded(place)}?namespace=${encodeURIComponent(namespace)}`,
    timeoutMs: TIMEOUT_MS,
    token,
    signal,
    nullIfMissing: true,
  });
  if (!answer.data) throw new Error(`there is no variable ${place} in the namespace ${namespace}`);
  return answer.data.Items;
}

/** `PROVIDER fetch PATH` writes `{"result": {KEY: VALUE}}`, or `{"error": TEXT}` (developer.hashicorp.com/nomad, "Create a secret provider plugin"). */
async function askProvider(secret: Secret, { providersDirectory, signal }: SecretSources): Promise<object> {
  const { Provider: provider, Path: place, Env: env } = secret;
  const steering = Object.keys(env ?? {}).find((name) => STEERING.test(name));
  if (steering !== undefined) throw new Error(`a job cannot set ${steering} for a provider: the node's operator can`);
  const program = path.join(providersDirectory, provider);
  if (!PROVIDER_NAME.test(provider)) throw new Error(`${JSON.stringify(provider)} is no name of a provider`);
  const text = await new Promise<string>((resolve, reject) => {
    const options = {
      env: { PATH: process.env["PATH"], ...env },
      timeout: TIMEOUT_MS,
      maxBuffer: ANSWER_BYTES_MAX,
      signal,
    };
    execFile(program, ["fetch", place], options, (error, output) => {
      if ((error as NodeJS.ErrnoException | null)?.code === "ENOENT")
        reject(new Error(`there is no provider ${provider} on this node: keep it in a variable, and say "nomad"`));
      // What went wrong stands in the answer; what else the program writes may be a secret.
      else if (error && output.trim() === "") reject(new Error(`${provider} has failed without a reason`));
      else resolve(output);
    });
  });
  let answer: { result?: object; error?: string } | null;
  try {
    answer = JSON.parse(text) as typeof answer;
  } catch {
    throw new Error(`the answer of ${provider} is no JSON`);
  }
  if (answer?.error) throw new Error(answer.error);
  if (typeof answer?.result !== "object") throw new Error(`the answer of ${provider} has no result`);
  return answer.result;
}
