// Steppe against the `nomad` on the PATH as production runs them: HTTPS, mutual TLS between the servers, and a token
// with one policy.
import { registration } from "../api.mjs";
import { alternate, recordSteadyWriter } from "../beside.mjs";
import { NOMAD } from "../cluster.mjs";
import { firstRegistrations, jobReads, registrations, settle } from "../job-loads.mjs";
import { createToken, secureOptions, withToken } from "../security.mjs";

export const name = "secure";
const RULES = 'namespace "default" { policy = "write" }';

export async function run(context) {
  await alternate(context, { peer: NOMAD, stage, options: secureOptions(context) });
}

async function stage(cluster, sizes, record) {
  const startedAt = performance.now();
  await cluster.start();
  const servers = await cluster.leaderFirst();
  const token = await createToken(servers[0].address, RULES);
  const [leader, follower] = servers.map(({ address }) => withToken(address, token));
  const recordSecure = (id, ...figure) => record(`secure.${id}`, ...figure);
  await settle(startedAt);
  await firstRegistrations(leader, sizes, recordSecure);
  await jobReads(leader, follower, sizes, recordSecure);
  await registrations(leader, sizes, recordSecure);
  const row = { id: "register.one", label: "register jobs", make: (i) => registration(`steady-${i}`) };
  await recordSteadyWriter(leader, sizes, row, recordSecure);
}
