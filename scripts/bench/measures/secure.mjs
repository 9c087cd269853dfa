// Steppe against the `nomad` on the PATH as production runs them: HTTPS, mutual TLS between the servers, and a token
// with one policy.
import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";

import { steppe } from "../../prepare.mjs";
import { alternate } from "../beside.mjs";
import { NOMAD } from "../cluster.mjs";
import { requestOnce } from "../connection.mjs";
import { firstRegistrations, jobReads, registrations, settle } from "../job-loads.mjs";

export const name = "secure";
const RULES = 'namespace "default" { policy = "write" }';

export async function run(context) {
  const options = { tls: createCertificates(join(context.directory, "tls")), extra: { acl: { enabled: true } } };
  await alternate(context, { peer: NOMAD, stage, options });
}

async function stage(cluster, sizes, record) {
  const startedAt = performance.now();
  await cluster.start();
  const servers = await cluster.leaderFirst();
  const token = await createToken(servers[0].address);
  const [leader, follower] = servers.map(({ address }) => withToken(address, token));
  const recordSecure = (id, ...figure) => record(`secure.${id}`, ...figure);
  await settle(startedAt);
  await firstRegistrations(leader, sizes, recordSecure);
  await jobReads(leader, follower, sizes, recordSecure);
  await registrations(leader, sizes, recordSecure);
}

/** Creates a CA and one certificate for all servers, and returns the `tls` block. */
function createCertificates(directory) {
  mkdirSync(directory, { recursive: true });
  for (const command of ["tls ca create", "tls cert create -server"])
    execFileSync(process.execPath, [steppe, ...command.split(" ")], { cwd: directory });
  return {
    http: true,
    rpc: true,
    verify_server_hostname: true,
    // wrk cannot present a certificate.
    verify_https_client: false,
    ca_file: join(directory, "nomad-agent-ca.pem"),
    cert_file: join(directory, "global-server-nomad.pem"),
    key_file: join(directory, "global-server-nomad-key.pem"),
  };
}

const withToken = (address, token) => address.replace("://", `://${token}@`);

/** Bootstraps the ACLs, and returns the secret of a token that may write jobs. */
async function createToken(address) {
  const management = withToken(address, (await put(address, "/v1/acl/bootstrap", {})).SecretID);
  await put(management, "/v1/acl/policy/bench", { Name: "bench", Rules: RULES });
  return (await put(management, "/v1/acl/token", { Name: "bench", Type: "client", Policies: ["bench"] })).SecretID;
}

async function put(address, path, body) {
  const response = await requestOnce(address, "PUT", path, { body: JSON.stringify(body) });
  if (response.status !== 200) throw new Error(`PUT ${path}: ${response.status} ${response.body}`);
  return response.json;
}
