import { NS_PER_MS, Redactor } from "@steppe/shared";
import {
  Mapping,
  splitVaultPath,
  requireString,
  type TemplateFunction,
  variableForVaultPath,
  whyVaultIsNeeded,
} from "@steppe/template";

import { hasStatus } from "../../servers/server-pool.js";
import { encodePath, type VariableResponse } from "../../servers/variables.js";
import type { SecretSource, TemplatePass } from "../../tasks/secret-source.js";
import type { TaskContext, TaskHook } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { ensureSecretBlocks, hasVaultSecrets, secretBlockValues } from "./secret-blocks.js";
import { secretValue } from "./template-values.js";

const TIMEOUT_MS = 15_000;

/** Serves a task's Vault paths from this cluster's variables, on a node without Vault. The task's own rights apply. */
export class VariablesHook implements TaskHook {
  readonly name = "vault";
  readonly #node: NodeContext;
  readonly #context: TaskContext;
  readonly #redactor = new Redactor();

  constructor(node: NodeContext, context: TaskContext) {
    this.#node = node;
    this.#context = context;
  }

  get needsCredentials(): boolean {
    return hasVaultSecrets(this.#context);
  }

  get secretSource(): SecretSource {
    return {
      functions: (pass) => this.#functions(pass),
      redact: (message) => this.#redactor.redact(message),
      readItems: (path) => this.#readItems(path),
    };
  }

  get attributes(): Readonly<Record<string, string>> | undefined {
    return secretBlockValues(this.#context).value;
  }

  ensure(): Promise<void> {
    return ensureSecretBlocks(this.#context, (path) => this.#readItems(path));
  }

  #functions(pass: TemplatePass): Record<string, TemplateFunction> {
    const checked =
      (name: string, call: (path: string) => unknown): TemplateFunction =>
      (argument, ...rest) => {
        const path = requireString(argument);
        const reason = whyVaultIsNeeded({ name, path, hasArguments: rest.length > 0 });
        if (reason !== undefined) throw new Error(`${reason}, and this node has no vault block in its configuration`);
        return path === "" ? null : call(path);
      };
    return {
      secret: checked("secret", (path) => this.#secret(pass, path)),
      secrets: checked("secrets", (path) => this.#list(pass, path)),
      pkiCert: checked("pkiCert", () => null),
      pkiSign: checked("pkiSign", () => null),
    };
  }

  get #namespaceQuery(): string {
    return `namespace=${encodeURIComponent(this.#context.allocation.Namespace)}`;
  }

  #secret(pass: TemplatePass, vaultPath: string): object | null {
    const name = variableForVaultPath(vaultPath);
    const path = `/v1/var/${encodePath(name)}?${this.#namespaceQuery}`;
    const input = {
      path,
      label: this.#redactor.redact(`the variable ${name}, which stands in for vault.read(${vaultPath})`),
    };
    const variable = pass.read(input) as VariableResponse | null | undefined;
    if (!variable) {
      pass.require(input);
      return null;
    }
    this.#redactor.add(variable.Items);
    const items = new Map(Object.entries(variable.Items));
    const metadata = {
      version: variable.ModifyIndex,
      created_time: new Date(variable.ModifyTime / NS_PER_MS).toISOString(),
    };
    const version2 = { data: new Mapping(items), metadata: new Mapping(new Map(Object.entries(metadata))) };
    // `.Data.KEY` and `.Data.data.KEY` both work. The shape of the path decides what `range` and `toJSON` see.
    const data = /^[^/]+\/data\//.test(splitVaultPath(vaultPath).path)
      ? new Mapping(new Map(Object.entries(version2)), variable.Items)
      : new Mapping(items, version2);
    return secretValue({}, data);
  }

  /** Lists one level, as Vault does: the names of secrets, and those of folders with a trailing slash. */
  #list(pass: TemplatePass, vaultPath: string): string[] {
    const prefix = `${variableForVaultPath(vaultPath)}/`;
    const path = `/v1/vars?prefix=${encodeURIComponent(prefix)}&${this.#namespaceQuery}`;
    const label = this.#redactor.redact(`the variables below ${prefix}, which stand in for vault.list(${vaultPath})`);
    const rows = (pass.read({ path, label }) as { Path: string }[] | null | undefined) ?? [];
    return [...new Set(rows.map(({ Path }) => Path.slice(prefix.length).replace(/\/.*/, "/")))].sort();
  }

  async #readItems(vaultPath: string): Promise<VariableResponse["Items"]> {
    const { credentials, signal } = this.#context;
    const name = variableForVaultPath(vaultPath);
    const path = `/v1/var/${encodePath(name)}?${this.#namespaceQuery}`;
    const { token } = credentials;
    const request = { method: "GET", path, timeoutMs: TIMEOUT_MS, token, signal, nullIfMissing: true } as const;
    const { data } = await this.#node.pool.request<VariableResponse | null>(request).catch(async (error: unknown) => {
      if (!hasStatus(error, 403)) throw error;
      await credentials.renewRevoked();
      throw new Error(`no policy lets the task read the variable ${name}, which stands in for ${vaultPath}`);
    });
    if (!data) throw new Error(`there is no variable ${name}, which stands in for ${vaultPath}`);
    return data.Items;
  }
}
