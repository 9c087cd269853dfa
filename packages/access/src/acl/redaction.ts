import type { AuthMethod } from "@steppe/structs";

/** Replaces a secret in responses. An update that sends it back leaves the secret unchanged. */
export const REDACTED = "redacted";

/** An auth method as clients see it: without the client secret and private key. */
export function withoutSecrets({ ConsulForm: _stored, ...method }: AuthMethod): AuthMethod {
  const { Config: config } = method;
  const assertion = config.OIDCClientAssertion;
  const key = assertion?.PrivateKey;
  return {
    ...method,
    Config: {
      ...config,
      OIDCClientSecret: config.OIDCClientSecret === "" ? "" : REDACTED,
      OIDCClientAssertion:
        assertion && key
          ? { ...assertion, PrivateKey: { ...key, PemKey: key.PemKey === "" ? "" : REDACTED } }
          : assertion,
    },
  };
}
