import { inBackground } from "@steppe/shared";

import { VAULT_SETTINGS } from "../../config/vault/settings.js";
import type { SecretSource } from "../../tasks/secret-source.js";
import type { HookProvider } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { initialAttributes, watchVault } from "./fingerprint.js";
import { hasVaultSecrets, readSecretBlocks } from "./secret-blocks.js";
import { TokenHook } from "./token-hook.js";
import { VariablesHook } from "./variables-hook.js";

/** Provides what a job expects from Vault: from the configured Vault, or from variables if the node has none. */
export function vaultHook(node: NodeContext): HookProvider {
  const settings = node.config.vault ?? VAULT_SETTINGS.settle({});
  return {
    nodeAttributes: initialAttributes(settings),
    watchNodeAttributes: (update, signal) => {
      if (settings.enabled) inBackground(watchVault(node, settings, update, signal));
    },
    forTask: (context) => {
      const { Vault: block, Templates: templates } = context.task;
      if (!block && (templates ?? []).length === 0) return undefined;
      if (!settings.enabled) return new VariablesHook(node, context);
      return block ? new TokenHook(node, settings, context, block) : { name: "vault", secretSource: WITHOUT_TOKEN };
    },
    preview: async ({ secretSource }, next) => {
      if (!hasVaultSecrets(next)) return {};
      return { attributes: await readSecretBlocks(next, secretSource?.readItems ?? failWithoutToken) };
    },
  };
}

function failWithoutToken(): never {
  throw new Error("the task has no Vault token: add a vault block to the task, its group or its job");
}

const WITHOUT_TOKEN: SecretSource = {
  functions: () =>
    Object.fromEntries(["secret", "secrets", "pkiCert", "pkiSign"].map((name) => [name, failWithoutToken])),
  redact: (message) => message,
};
