import { readdirSync } from "node:fs";
import { join } from "node:path";
import type { TLSSocketOptions } from "node:tls";

import { readPem } from "@steppe/shared/pem";

import { type Context, currentContextName, readContext, readTokenFile } from "./contexts.js";
import { setting, switchedOn } from "./environment.js";
import { readFile } from "./file.js";
import type { Flags } from "./flags.js";

const DEFAULT_ADDRESS = "http://127.0.0.1:4646";

/** The general flags that a context can hold, each with the name of its variable after `NOMAD_` or `STEPPE_`. */
export const VARIABLES = {
  region: "REGION",
  namespace: "NAMESPACE",
  token: "TOKEN",
  "ca-cert": "CACERT",
  "ca-path": "CAPATH",
  "client-cert": "CLIENT_CERT",
  "client-key": "CLIENT_KEY",
  "tls-server-name": "TLS_SERVER_NAME",
} as const;

export interface ConnectionSettings {
  /** At least one. */
  readonly addresses: readonly string[];
  readonly values: { readonly [Flag in keyof typeof VARIABLES]?: string | undefined };
  readonly stale?: boolean;
  readonly skipVerify?: boolean;
  /** Roots to trust that are in no file, in PEM. */
  readonly authority?: string;
  /** The context that has supplied the address and the authority. */
  readonly context?: Context;
}

/**
 * Flags win over variables, and variables over the current context. With `-context` the variables are ignored, because
 * they may be another cluster's. For the same reason, the current context is ignored for an address that it lacks.
 */
export function connectionSettings(flags: Flags): ConnectionSettings {
  const chosen = flags.text("context");
  const given = givenSettings(flags, chosen === undefined);
  const [address] = given.addresses;
  const name = chosen ?? currentContextName();
  const context = name === undefined ? undefined : readContext(name);
  const isForOtherCluster = chosen === undefined && address !== undefined && !context?.addresses.includes(address);
  if (context === undefined || isForOtherCluster) return { ...given, addresses: [address ?? DEFAULT_ADDRESS] };
  const values = { ...context.flags, ...given.values };
  values.token ??= readTokenFile(context);
  const hasOwnAuthority = !given.skipVerify && !values["ca-path"] && values["ca-cert"] === context.flags["ca-cert"];
  const addresses = address === undefined ? context.addresses : [address];
  return { ...given, addresses, values, ...(hasOwnAuthority && { context }) };
}

/** The settings in the flags and variables alone. `addresses` is empty if they name none. */
export function givenSettings(flags: Flags, withVariables = true): ConnectionSettings {
  const valueOf = (flag: string, variable: string): string | undefined =>
    flags.text(flag)?.trim() ?? (withVariables ? setting(variable) : undefined);
  const address = valueOf("address", "ADDR")?.replace(/\/+$/, "");
  const values = Object.entries(VARIABLES).map(([flag, variable]) => [flag, valueOf(flag, variable)] as const);
  return {
    addresses: address === undefined ? [] : [address],
    values: Object.fromEntries(values.filter(([, value]) => value !== undefined)),
    stale: flags.switch("stale"),
    skipVerify: flags.switch("tls-skip-verify") || (withVariables && switchedOn("SKIP_VERIFY")),
  };
}

/** Reads the certificates and the key that the settings name. */
export function tlsOptions({
  values,
  authority,
  skipVerify,
}: ConnectionSettings): TLSSocketOptions & { servername?: string; ca?: string[] } {
  const read = (path: string | undefined, kind: "certificate" | "key" = "certificate"): string | undefined =>
    path === undefined ? undefined : readPem(readFile(path), kind, path);
  const { "ca-path": directory, "tls-server-name": servername } = values;
  const inDirectory = directory === undefined ? [] : readdirSync(directory).map((name) => read(join(directory, name)));
  const ca = [authority, read(values["ca-cert"]), ...inDirectory].filter((pem) => pem !== undefined);
  const [cert, key] = [read(values["client-cert"]), read(values["client-key"], "key")];
  return {
    ...(ca.length > 0 && { ca }),
    ...(cert && { cert }),
    ...(key && { key }),
    ...(servername !== undefined && { servername }),
    rejectUnauthorized: skipVerify !== true,
  };
}
