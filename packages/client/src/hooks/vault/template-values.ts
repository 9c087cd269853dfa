import { JsonNumber, Mapping } from "@steppe/template";

import { digitsOf } from "./exact-numbers.js";
import type { VaultSecret } from "./secret-request.js";

function fromJson(value: unknown): unknown {
  const digits = digitsOf(value);
  if (digits !== undefined) return new JsonNumber(digits);
  if (Array.isArray(value)) return value.map(fromJson);
  if (typeof value !== "object" || value === null) return value;
  return new Mapping(new Map(Object.entries(value).map(([key, item]) => [key, fromJson(item)])));
}

/** The result of the template function `secret`. */
export function secretValue(
  secret: VaultSecret,
  data: unknown = fromJson(secret.exactData ?? secret.data ?? {}),
): object {
  const { auth } = secret;
  return {
    RequestID: secret.request_id ?? "",
    LeaseID: secret.lease_id ?? "",
    LeaseDuration: secret.lease_duration ?? 0,
    Renewable: secret.renewable ?? false,
    Data: data,
    Warnings: secret.warnings ?? [],
    Auth: auth
      ? {
          ClientToken: auth.client_token,
          Accessor: auth.accessor ?? "",
          Policies: auth.policies ?? [],
          LeaseDuration: auth.lease_duration,
          Renewable: auth.renewable,
        }
      : null,
    WrapInfo: null,
  };
}

/** The result of `pkiCert`. Each PEM block ends with a newline, so that templates can concatenate them. */
export function certificateValue({ data }: VaultSecret): object {
  const pem = (value: unknown): string => (typeof value === "string" && value !== "" ? `${value.trimEnd()}\n` : "");
  const chain = data?.["ca_chain"];
  const parts = {
    Cert: pem(data?.["certificate"]),
    Key: pem(data?.["private_key"]),
    CA: pem(data?.["issuing_ca"]),
    CAChain: Array.isArray(chain) ? chain.map(pem) : [],
  };
  return { ...parts, Data: new Mapping(new Map(Object.entries(parts))) };
}
