import type { Redactor } from "@steppe/shared";
import { requireString, type TemplateFunction } from "@steppe/template";

import type { TemplatePass } from "../../tasks/secret-source.js";
import { keyOf, type SecretReader } from "./secret-cache.js";
import type { SecretQuery, VaultSecret } from "./secret-request.js";
import { certificateValue, secretValue } from "./template-values.js";

/** The template functions of a task that has a Vault token. */
export function vaultFunctions(
  cache: SecretReader,
  redactor: Redactor,
  pass: TemplatePass,
): Record<string, TemplateFunction> {
  const read = (query: SecretQuery): VaultSecret | undefined => {
    // The path is empty while the data that it is computed from is missing.
    if (query.path === "") return undefined;
    const path = keyOf(query);
    const { secret, failure, replacedExpiryMs } = cache.read(query);
    // The other fields differ with every response.
    pass.use(path, [secret?.exactData ?? secret?.data, secret?.lease_id, secret?.auth?.client_token], replacedExpiryMs);
    if (secret === undefined)
      pass.lack({ path, label: redactor.redact(`vault.${query.kind}(${query.path})`) }, redactor.redact(failure));
    else if (query.kind !== "list") redactor.add([secret.exactData ?? secret.data, secret.auth?.client_token]);
    return secret;
  };
  return {
    secret: (path, ...pairs) => {
      const query = pairs.length > 0 ? ({ kind: "write", data: parsePairs(pairs) } as const) : undefined;
      const secret = read({ kind: "read", ...query, path: requireString(path) });
      return secret ? secretValue(secret) : null;
    },
    secrets: (path) => {
      const keys = read({ kind: "list", path: requireString(path) })?.data?.["keys"];
      return Array.isArray(keys) ? keys.map(String).sort() : [];
    },
    pkiCert: (path, ...pairs) => {
      const { destination } = pass;
      const secret = read({ kind: "pki", path: requireString(path), data: parsePairs(pairs), destination });
      return secret ? certificateValue(secret) : null;
    },
    pkiSign: () => {
      throw new Error('pkiSign is not supported: use pkiCert, or secret "pki/sign/ROLE" with "csr=..."');
    },
  };
}

function parsePairs(pairs: readonly unknown[]): Record<string, string> {
  const texts = pairs.map(requireString).filter((text) => text !== "");
  return Object.fromEntries(
    texts.map((text, position) => {
      const at = text.indexOf("=");
      if (at < 1) throw new Error(`argument ${position + 2} must have the form "KEY=VALUE"`);
      return [text.slice(0, at).trim(), text.slice(at + 1).trim()];
    }),
  );
}
