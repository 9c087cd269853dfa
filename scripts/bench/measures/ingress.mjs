// The ingress beside a plain Caddy and a plain Traefik: on the same machine, to the same instance on another machine.
import { addInstalledProgramsToPath } from "../../test/machine.mjs";
import { importRig } from "../../test/rig.mjs";
import { Skipped } from "../context.mjs";
import { INGRESS_CASES } from "../figures.mjs";

export const name = "ingress";
export const onlyByName = true;

const PORTS = { steppe: 443, caddy: 8443, traefik: 9443 };
const REQUESTS_ON_A_CONNECTION = { kept: 1e9, new: 1 };
const ROUNDS = 7;
const SECONDS = 2;

export async function run(context) {
  addInstalledProgramsToPath();
  const { LoadedIngress, missingForLoad } = await importRig("machines/loaded-ingress.ts");
  if (missingForLoad !== undefined) throw new Skipped(missingForLoad);
  context.say("ingress: starting the machines");
  const site = await LoadedIngress.start(90 * 86_400);
  try {
    for (const { id, label, configured, called } of INGRESS_CASES) {
      context.say(`ingress: ${label}`);
      await site.release({ domains: configured });
      const front = await site.startPeers(PORTS, configured);
      for (const [kind, requests] of Object.entries(REQUESTS_ON_A_CONNECTION)) {
        const load = (port) => site.load(front, { port, seconds: SECONDS, domains: called, requests });
        await compare(context, `ingress.${id}.${kind}`, load);
      }
      await front.type("docker rm -f plain-caddy plain-traefik");
    }
  } finally {
    await site.cluster.destroy();
  }
}

/** The programs take turns, so that the machine's changing speed cancels out in each round's ratio. */
async function compare(context, id, load) {
  const rounds = [];
  for (let count = 0; count < ROUNDS; count++) {
    const round = new Map();
    for (const [program, port] of Object.entries(PORTS)) {
      const result = await load(port);
      if (Object.keys(result.failures).length > 0) throw new Error(`${program}: ${JSON.stringify(result.failures)}`);
      round.set(program, result);
    }
    rounds.push(Object.fromEntries(round));
  }
  const record = (part, valueOf) => context.record(`${id}.${part}`, { values: rounds.map(valueOf) });
  record("rate", ({ steppe }) => steppe.rate);
  for (const peer of ["caddy", "traefik"]) record(peer, (round) => (100 * round.steppe.rate) / round[peer].rate);
  for (const program of Object.keys(PORTS)) record(`${program}.p99`, (round) => round[program].p99Ms);
}
