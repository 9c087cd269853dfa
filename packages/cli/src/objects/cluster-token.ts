// The text that `cluster join` and `context add` take: steppe1.ROLE.SERVERS.ROOT.SECRET. It says where the cluster is
// and how to recognize it, so the secret is sent only to a server that has proved to be of that cluster.
import { X509Certificate } from "node:crypto";

import { rootIdOf } from "@steppe/agent/machine-setup";
import { defineErrors, errorMessage, NS_PER_MS, sleep, systemClock } from "@steppe/shared";
import { sendLimitedRequest } from "@steppe/api/limited-request";
import type { ResponseOf } from "@steppe/api";

import { Connection, readBody } from "../connection.js";
import { spanText } from "../formatting.js";
import type { Invocation } from "../invocation.js";
import { route } from "../request.js";

const errors = defineErrors({
  malformedToken: {
    message: 'the token is incomplete or damaged: copy all of it, from "steppe1." to the end of its line',
  },
  otherCluster: { message: "the token is of another cluster than the server at {address}" },
  wrongServer: {
    message: "the server at {address} is not the one that the token names: {reason}. The token was not sent to it",
  },
  serverUnreachable: {
    message: "{address} does not answer: {reason}. Check that the server runs, and that its firewall allows this port",
  },
  clockSkew: {
    message:
      "this machine's clock is {span} {direction} that of the server at {address}: set it, for example with `timedatectl set-ntp true`",
  },
});

export interface ClusterToken {
  /** `server`, `node` or `region` with the secret of a join token, `user` with that of an ACL token. */
  readonly role: string;
  /** The `host:port` of servers' HTTP APIs. */
  readonly servers: readonly string[];
  readonly rootID: string;
  readonly secret: string;
}

const TOKEN = /^steppe1\.(server|node|region|user)\.([\w-]{1,4096})\.([0-9a-f]{32})\.([0-9a-f-]{36})$/;
const SERVER = /^([\w.-]+|\[[0-9a-f:.]+\]):\d{1,5}$/i;
const SERVERS_MAX = 7;
const TIMEOUT_MS = 10_000;
/** For a moment after a rotation, a server knows the new root, but still has a certificate from the old one. */
const HANDSHAKES_MAX = 4;
const RETRY_MS = 1000;
const ROOT_BYTES_MAX = 16 * 1024;

export function formatClusterToken({ role, servers, rootID, secret }: ClusterToken): string {
  const encoded = Buffer.from(servers.slice(0, SERVERS_MAX).join()).toString("base64url");
  return ["steppe1", role, encoded, rootID, secret].join(".");
}

/** @throws `malformedToken`, which does not quote the text */
export function parseClusterToken(text: string): ClusterToken {
  const [, role, encoded = "", rootID = "", secret = ""] = TOKEN.exec(text.trim()) ?? [];
  const servers = Buffer.from(encoded, "base64url").toString().split(",");
  if (role === undefined || servers.length > SERVERS_MAX || !servers.every((server) => SERVER.test(server)))
    throw errors.malformedToken();
  return { role, servers, rootID, secret };
}

/** The token in an argument, or on the standard input for `-`. The flag -address replaces its servers. */
export function clusterTokenOf(invocation: Invocation, argument: string): ClusterToken {
  const token = parseClusterToken(argument === "-" ? invocation.readFile("-") : argument);
  const given = invocation.flags.text("address")?.replace(/\/+$/, "");
  if (given === undefined) return token;
  const server = given.replace(/^https?:\/\//, "");
  const defaultPort = given.startsWith("https:") ? 443 : 4646;
  return { ...token, servers: [/:\d+$/.test(server) ? server : `${server}:${defaultPort}`] };
}

export interface VerifiedCluster {
  /** The first server that has proved to be of the cluster. */
  readonly server: string;
  readonly region: string;
  /** The root that the token names, in PEM. */
  readonly root: string;
  /** A connection that accepts only servers of the cluster. */
  connect(server: string, aclToken?: string): Connection;
}

/** Finds a server of the token's cluster, without sending the secret. @throws with the reason for each server */
export async function verifyCluster(token: ClusterToken, clockSkewMsMax: number): Promise<VerifiedCluster> {
  try {
    return await Promise.any(token.servers.map((server) => verifyServer(server, token.rootID, clockSkewMsMax)));
  } catch (error) {
    throw new Error((error as AggregateError).errors.map(errorMessage).join("\n"), { cause: error });
  }
}

async function verifyServer(address: string, rootID: string, clockSkewMsMax: number): Promise<VerifiedCluster> {
  const { root, region, skewMs } = await fetchRoot(address, rootID);
  if (rootIdOf(root) !== rootID) throw errors.wrongServer({ address, reason: "it has another root certificate" });
  // A wrong clock would make the server's certificate look invalid.
  if (Math.abs(skewMs) > clockSkewMsMax) {
    const direction = skewMs > 0 ? "ahead of" : "behind";
    throw errors.clockSkew({ address, direction, span: spanText(Math.abs(skewMs) * NS_PER_MS) });
  }
  const connect = (server: string, token?: string): Connection =>
    new Connection({
      addresses: [`https://${server}`],
      values: { token, "tls-server-name": `server.${region}.nomad` },
      authority: root.toString(),
    });
  for (let attempt = 1; ; attempt++) {
    try {
      // The root is public. Only this handshake shows that the server has a server's certificate from it.
      await connect(address).request("getClusterRoot", { id: rootID, timeoutMs: TIMEOUT_MS });
      return { server: address, region, root: root.toString(), connect };
    } catch (error) {
      const reason = errorMessage((error as Error).cause ?? error);
      if (attempt === HANDSHAKES_MAX) throw errors.wrongServer({ address, reason }, error);
      await sleep(systemClock, RETRY_MS);
    }
  }
}

/** Nothing in the response is trusted yet. */
async function fetchRoot(
  address: string,
  id: string,
): Promise<{ root: X509Certificate; region: string; skewMs: number }> {
  const url = new URL(`https://${address}${route("getClusterRoot", { id }).path}`);
  const request = { timeoutMs: TIMEOUT_MS, bytesMax: ROOT_BYTES_MAX, direct: true, tls: { rejectUnauthorized: false } };
  const { status, headers, body } = await sendLimitedRequest(url, request).catch((error: unknown) => {
    throw errors.serverUnreachable({ address, reason: errorMessage(error) }, error);
  });
  const skewMs = Date.now() - Date.parse(headers.date ?? "");
  const text = await readBody(body).catch(() => "");
  if (status === 400 || status === 404) throw errors.otherCluster({ address });
  if (status >= 500) throw errors.serverUnreachable({ address, reason: `status ${status}` });
  try {
    const { Certificate, Region } = JSON.parse(text) as ResponseOf<"getClusterRoot">;
    return { root: new X509Certificate(Certificate), region: Region, skewMs };
  } catch (error) {
    throw errors.wrongServer({ address, reason: "it has no root certificate" }, error);
  }
}
