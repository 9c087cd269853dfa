// The command line of `npm run bench`.
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { parseArgs } from "node:util";

import { INTERVAL_ROUNDS_MIN } from "./statistics.mjs";

export const USAGE = `Usage: npm run bench -- [options]

  --only NAME[,NAME]   only these: nomad, secure (with TLS and ACLs), regions, consul and node-agent, which measure Steppe
                       and the nomad or consul on the PATH alternately ("beside" stands for all five);
                       reads, lists, registrations, raft, watchers, kv, placements, failover, start,
                       mesh (sidecars and the proxies of the consul on the PATH, alternately);
                       only where they are named: endurance (ten minutes of full load), fleet (5,000 simulated
                       nodes; ten minutes), capacity (a million running allocations; an hour, 16 GiB), backlog
                       (a new job beside 100,000 blocked ones), and comparison (this checkout against BENCH_AGENT,
                       both at the same time);
                       waiting (what people wait for, with real nodes, beside nomad and consul; also only by name);
                       ingress (beside a plain Caddy and Traefik, with 1 and 250 domains; as root, only by name)
                       dead-machine (three machines lose power in turn, beside Docker Swarm; as root, only by name)
                       also only by name: restore (a snapshot of 200,000 allocations), recovery (a killed node agent
                       with 200 tasks), and idle (three machines with ten containers, for ten minutes; as root)
  --node FILE[,FILE]   beside Nomad and Consul, run Steppe on each of these Node programs (default: this one)
  --baseline FILE      in beside, waiting, restore, recovery and idle, also measure another build's
                       steppe.js, and print the ratios to it
  --rounds N           repeat each measurement N times (default 3, and 9 beside Nomad and Consul, where a ratio
                       needs ${INTERVAL_ROUNDS_MIN} for its interval)
  --seconds N          in beside, take each rate over N seconds instead of one
  --quick              small sizes and one repetition: a check that all works, not a measurement
  --addr URL[,URL]     measure running agents of the same API instead of starting some; what needs
                       processes of its own (placements, failover, start) is left out
  --region NAME        with --addr: the region to read from the first address, forwarded
  --write              write the comparison with Nomad and Consul to docs/internals/benchmarks.md and README.md, and all figures
                       to docs/internals/benchmarks.json
  --base-port N        first port of the clusters it starts (default 24600)
  --help

wrk is used for plain GETs where it is installed; BENCH_ENGINE=node takes the built-in client instead.
BENCH_FLEET=NODES,ALLOCATIONS_PER_NODE,SECONDS sizes the fleet, and the time for which it is watched after a failover.
BENCH_CAPACITY=NODES,ALLOCATIONS_PER_NODE,SERVERS sizes the measurement of capacity.
BENCH_RESTORE=ALLOCATIONS sizes the restore, in multiples of 500.
BENCH_IDLE=SECONDS,SECONDS sets how long the idle machines settle, and how long they are measured.
BENCH_WAITING=ROW[,ROW] measures only these rows of waiting: process, container, drain, update, variable, dispatch,
status, page, dns.
BENCH_AGENT=FILE starts that script (as FILE agent -config=...) instead of this checkout's.`;

const BESIDE = ["nomad", "secure", "regions", "consul", "node-agent"];

const FULL = {
  seconds: 4,
  anchorSeconds: 2,
  repetitions: 3,
  registrations: 2000,
  writers: [1, 16, 64, 256],
  lists: [100, 1000, 10_000],
  watchers: [1000, 5000],
  values: [64, 1024, 65_536],
  keySeconds: 2,
  failovers: 10,
  starts: 3,
  jobs: 10_000,
  idleSeconds: 10,
  placements: 10_000,
  placementNodes: [500, 5000, 10_000],
  nodes: 5000,
  agentTasks: 2000,
  backlog: 100_000,
  enduranceSeconds: 600,
  mesh: { requests: 30_000, connections: 200, megabytes: 500 },
  fleet: { nodes: 5000, allocationsPerNode: 20, watchSeconds: 360 },
  capacity: { nodes: 10_000, allocationsPerNode: 100, servers: 3 },
  capacityRestSeconds: 60,
  restore: { allocations: 200_000 },
  recoveredTasks: 200,
  idle: { settleSeconds: 120, seconds: 600 },
  beside: { rounds: 9, few: 1000, many: 10_000, watchers: 5000, seconds: 1, instances: [20, 500], tasks: 50 },
  waiting: { copies: 50, parallel: 10, dispatches: 1000, jobs: 5000, samples: 5, slowSamples: 3 },
};
const QUICK = {
  ...FULL,
  seconds: 1,
  anchorSeconds: 1,
  repetitions: 1,
  registrations: 200,
  lists: [100, 1000],
  watchers: [1000],
  values: [64],
  keySeconds: 1,
  failovers: 2,
  starts: 1,
  jobs: 1000,
  idleSeconds: 3,
  placements: 2000,
  placementNodes: [500, 2000],
  nodes: 500,
  agentTasks: 200,
  backlog: 2000,
  enduranceSeconds: 20,
  mesh: { requests: 3000, connections: 30, megabytes: 50 },
  fleet: { nodes: 300, allocationsPerNode: 10, watchSeconds: 5 },
  capacity: { nodes: 100, allocationsPerNode: 10, servers: 3 },
  capacityRestSeconds: 1,
  restore: { allocations: 2000 },
  recoveredTasks: 10,
  idle: { settleSeconds: 1, seconds: 10 },
  beside: { rounds: 1, few: 100, many: 300, watchers: 200, seconds: 1, instances: [20, 50], tasks: 5 },
  waiting: { copies: 4, parallel: 2, dispatches: 10, jobs: 100, samples: 1, slowSamples: 1 },
};

/**
 * @param measures `{ name, onlyByName }` of each
 * @returns what to do; ends the process where the command line is wrong
 */
export function readArguments(argv, measures) {
  const names = measures.map(({ name }) => name);
  const text = { type: "string" };
  const flag = { type: "boolean", default: false };
  const options = {
    only: text,
    node: text,
    baseline: text,
    rounds: text,
    seconds: text,
    addr: text,
    region: text,
    "base-port": text,
    quick: flag,
    write: flag,
    help: flag,
  };
  let values;
  try {
    ({ values } = parseArgs({ args: argv, options, strict: true }));
  } catch (error) {
    return fail(error.message);
  }
  if (values.help) {
    console.log(USAGE);
    process.exit(0);
  }
  const named = values.only?.split(",").flatMap((name) => (name === "beside" ? BESIDE : [name]));
  const only = named ?? measures.filter(({ onlyByName }) => !onlyByName).map(({ name }) => name);
  const unknown = only.find((name) => !names.includes(name));
  if (unknown !== undefined) return fail(`There is no measurement "${unknown}": ${names.join(", ")}.`);
  const basePort = Number(values["base-port"] ?? 24600);
  if (!Number.isInteger(basePort) || basePort < 1024 || basePort > 65_000) return fail("--base-port wants a port.");
  const sizes = values.quick ? QUICK : FULL;
  const repetitions = Number(values.rounds ?? sizes.repetitions);
  if (!Number.isInteger(repetitions) || repetitions < 1) return fail("--rounds wants a whole number above 0.");
  if (values.quick && values.write) return fail("--quick takes no measurements that are worth writing down.");
  const rounds = Number(values.rounds ?? sizes.beside.rounds);
  if (values.write && rounds < INTERVAL_ROUNDS_MIN && only.some((name) => [...BESIDE, "waiting"].includes(name)))
    return fail(`--write wants at least ${INTERVAL_ROUNDS_MIN} rounds: a ratio is published only with its interval.`);
  if (values.addr !== undefined && values.write) return fail("--write is for the agents of this checkout.");
  const seconds = Number(values.seconds ?? sizes.beside.seconds);
  if (!Number.isInteger(seconds) || seconds < 1) return fail("--seconds wants a whole number above 0.");
  const addresses = values.addr?.split(",").map((address) => address.replace(/\/$/, ""));
  const wrong = addresses?.find((address) => !/^http:\/\/[^/]+$/.test(address));
  if (wrong !== undefined) return fail(`"${wrong}" is no address such as http://127.0.0.1:4646.`);
  const nodes = (values.node?.split(",") ?? [process.execPath]).map((path) => ({ path, version: nodeVersion(path) }));
  if (new Set(nodes.map(({ version }) => version)).size < nodes.length) return fail("--node names one version twice.");
  if (values.baseline !== undefined && !existsSync(values.baseline))
    return fail(
      `--baseline: there is no file "${values.baseline}". Name packages/cli/bin/steppe.js of a built checkout.`,
    );
  return {
    only,
    nodes,
    baseline: values.baseline && resolve(values.baseline),
    addresses,
    region: values.region,
    write: values.write,
    quick: values.quick,
    basePort,
    sizes: { ...sizes, repetitions, beside: { ...sizes.beside, rounds, seconds } },
  };
}

function nodeVersion(path) {
  const { stdout } = spawnSync(path, ["--version"], { encoding: "utf8" });
  return /^v(\d+\.\d+\.\d+)/.exec(stdout ?? "")?.[1] ?? fail(`--node: "${path}" is not a Node program.`);
}

function fail(message) {
  console.error(`${message}\n\n${USAGE}`);
  process.exit(2);
}
