// TLS and ACLs as production has them: HTTPS, mutual TLS between the agents, and a token with one policy.
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync } from "node:fs";
import { dirname, join } from "node:path";

import { steppe } from "../prepare.mjs";
import { checkedPut } from "./api.mjs";

const CERTIFICATE_COMMANDS = [
  "tls ca create",
  // Consul's agents expect this name in a server's certificate.
  "tls cert create -server -additional-dnsname=server.dc1.consul",
  "tls cert create -client",
];

/** The options of a `Cluster` with TLS and ACLs. The first call creates a CA, and one certificate for each role. */
export function secureOptions(context) {
  const directory = join(context.directory, "tls");
  if (!existsSync(directory)) {
    mkdirSync(directory);
    for (const command of CERTIFICATE_COMMANDS)
      execFileSync(process.execPath, [steppe, ...command.split(" ")], { cwd: directory });
  }
  return { tls: tlsBlock(directory, "server"), extra: { acl: { enabled: true } } };
}

/** The `tls` and `acl` blocks for a node agent of this cluster. A cluster without TLS has neither. */
export function nodeSecurity({ extra: { tls, acl } }) {
  return tls === undefined ? {} : { tls: tlsBlock(dirname(tls.ca_file), "client"), acl };
}

function tlsBlock(directory, role) {
  return {
    http: true,
    rpc: true,
    verify_server_hostname: true,
    // wrk cannot present a certificate.
    verify_https_client: false,
    ca_file: join(directory, "nomad-agent-ca.pem"),
    cert_file: join(directory, `global-${role}-nomad.pem`),
    key_file: join(directory, `global-${role}-nomad-key.pem`),
  };
}

export const withToken = (address, token) => address.replace("://", `://${token}@`);

/** Bootstraps the ACLs, and returns the secret of a token with these rules. */
export async function createToken(address, rules) {
  const management = withToken(address, (await checkedPut(address, "/v1/acl/bootstrap", {})).SecretID);
  await checkedPut(management, "/v1/acl/policy/bench", { Name: "bench", Rules: rules });
  const token = { Name: "bench", Type: "client", Policies: ["bench"] };
  return (await checkedPut(management, "/v1/acl/token", token)).SecretID;
}
