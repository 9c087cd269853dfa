import { type LimitedRequest, sendLimitedRequest } from "@steppe/api/limited-request";
import { ClusterApi, type NewCluster, type TextResponse } from "@steppe/migrate";
import { errorMessage, StatusError } from "@steppe/shared";
import { readPem } from "@steppe/shared/pem";

import { CONNECTION_FLAGS } from "../../command.js";
import { connectionSettings } from "../../connection-settings.js";
import { Connection, readBody } from "../../connection.js";
import { errors } from "../../errors.js";
import { readFile } from "../../file.js";
import { Flags } from "../../flags.js";

const TIMEOUT_MS = 120_000;
/** JavaScript's longest string has 512 MiB. */
const RESPONSE_BYTES_MAX = 500 * 1024 * 1024;

/** The cluster that the usual flags and variables name. `-token` is left out, because it is the old cluster's. */
export function newCluster(flags: Flags): NewCluster {
  const own = new Flags();
  for (const name of Object.keys(CONNECTION_FLAGS))
    for (const value of name === "token" ? [] : flags.list(name)) own.add(name, value);
  const connection = new Connection(connectionSettings(own));
  const { address, namespace, token } = connection;
  connection.namespace = undefined;
  const api = (prefix: string): ClusterApi =>
    new ClusterApi("Steppe", address, async (method, path, body) => {
      const { region } = connection;
      const query = prefix === "" ? {} : { region: undefined, dc: region };
      const headers = prefix === "" || token === undefined ? {} : { "x-consul-token": token };
      try {
        const response = await connection.open(method, prefix + path, { body, query, headers, timeoutMs: TIMEOUT_MS });
        return { text: await readBody(response), headers: response.headers };
      } catch (error) {
        if (!(error instanceof StatusError) || error.statusCode !== 403) throw error;
        throw new StatusError(403, "Permission denied: set NOMAD_TOKEN to a management token of the new cluster");
      }
    });
  return { nomad: api(""), consul: api("/consul"), namespace, token };
}

/** A flag of the old cluster, or its variable: `-consul-token` is STEPPE_MIGRATE_CONSUL_TOKEN. */
const settingOf = (flags: Flags, name: string): string | undefined =>
  flags.text(name)?.trim() ||
  process.env[`STEPPE_MIGRATE_${name.toUpperCase().replaceAll("-", "_")}`]?.trim() ||
  undefined;

const OLD_CLUSTERS = {
  Nomad: { flag: "from", tokenFlag: "token", header: "x-nomad-token" },
  Consul: { flag: "consul", tokenFlag: "consul-token", header: "x-consul-token" },
} as const;

/** The old Nomad or Consul, if its URL was given. It never gets the new cluster's token or certificates. */
export function oldCluster(flags: Flags, name: keyof typeof OLD_CLUSTERS): ClusterApi | undefined {
  const { flag, tokenFlag, header } = OLD_CLUSTERS[name];
  const given = settingOf(flags, flag);
  if (given === undefined) return undefined;
  const url = URL.canParse(given) ? new URL(given) : undefined;
  if (url === undefined || !/^https?:$/.test(url.protocol) || url.username !== "")
    throw errors.invalid({ reason: `-${flag} must be an http or https URL without a user name` });
  const address = url.origin + url.pathname.replace(/\/+$/, "");
  const token = settingOf(flags, tokenFlag);
  if (token !== undefined && !/^[!-~]+$/.test(token)) throw errors.invalid({ reason: `-${tokenFlag} is not a token` });
  const headers = { "content-type": "application/json", ...(token !== undefined && { [header]: token }) };
  const limits = { timeoutMs: TIMEOUT_MS, bytesMax: RESPONSE_BYTES_MAX, direct: true, tls: tlsOf(flags, flag) };
  return new ClusterApi(name, address, async (method, path, body) => {
    let status: number, response: TextResponse;
    try {
      const request = { ...limits, method, headers, body: body === undefined ? undefined : JSON.stringify(body) };
      const received = await sendLimitedRequest(new URL(address + path), request);
      [status, response] = [received.status, { text: await readBody(received.body), headers: received.headers }];
    } catch (error) {
      const check = url.protocol === "https:" ? `-${flag}, -${flag}-ca-cert and -${flag}-client-cert` : `-${flag}`;
      throw errors.invalid({ reason: `cannot reach ${name} at ${address}: ${errorMessage(error)}: check ${check}` });
    }
    if (status >= 200 && status < 300) return response;
    const advice = status === 403 ? `: set -${tokenFlag} to a management token of ${name}` : "";
    throw new StatusError(status, response.text.trim().slice(0, 2000) + advice);
  });
}

/** @throws if `-from` is missing */
export function oldNomad(flags: Flags): ClusterApi {
  const api = oldCluster(flags, "Nomad");
  if (api === undefined) throw errors.invalid({ reason: "name the old cluster with -from URL or STEPPE_MIGRATE_FROM" });
  return api;
}

function tlsOf(flags: Flags, prefix: string): NonNullable<LimitedRequest["tls"]> {
  const pem = (name: string, kind: "certificate" | "key"): string | undefined => {
    const path = settingOf(flags, `${prefix}-${name}`);
    return path === undefined ? undefined : readPem(readFile(path), kind, path);
  };
  const [ca, cert, key] = [pem("ca-cert", "certificate"), pem("client-cert", "certificate"), pem("client-key", "key")];
  const servername = settingOf(flags, `${prefix}-tls-server-name`);
  return { ...(ca && { ca }), ...(cert && { cert }), ...(key && { key }), ...(servername && { servername }) };
}
