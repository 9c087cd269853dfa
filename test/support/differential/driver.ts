// Sends the same random moves to Steppe and to a real Nomad. Many sequences run in lockstep, each on its own job, so
// that they share the waits. The first difference ends a sequence.
import { fileURLToPath } from "node:url";
import { isDeepStrictEqual } from "node:util";

import { startPeer } from "../peers/peer.js";
import type { Target } from "../peers/target.js";
import { freePorts } from "../ports.js";
import { until } from "../until.js";
import { type Move, Sequence } from "./moves.js";
import { type JobState, type Observation, observe } from "./observation.js";

const STEPPE = fileURLToPath(new URL("../../../packages/cli/bin/steppe.js", import.meta.url));
/** The registration, nine random moves, and two node events that hit all sequences at once. */
const STEPS = ["job", "job", "job", "job", "job", "eligibility", "job", "job", "job", "drain", "job", "job"] as const;
const REQUESTS_AT_ONCE = 8;

export interface Outcome extends Observation {
  /** The error of a move that was refused. Only its presence is compared. */
  readonly refusal: string | undefined;
}

export interface Difference {
  readonly job: string;
  readonly type: string;
  /** The last one has led to the difference. */
  readonly moves: readonly string[];
  readonly before: Observation | undefined;
  readonly steppe: Outcome;
  readonly nomad: Outcome;
}

interface StoredJob {
  readonly TaskGroups: readonly { readonly Name: string; readonly Count: number }[];
}

interface Run {
  readonly sequence: Sequence;
  readonly moves: string[];
  /** For Steppe and for Nomad. */
  states: (JobState | undefined)[];
  refusals: (string | undefined)[];
}

/** Starts a server and the nodes `n1` and `n2`. Only one is eligible at a time, so that both programs place alike. */
async function startCluster(agents: Target[], executable?: string): Promise<Target> {
  const port = await freePorts(3);
  // Every five minutes Nomad collects deployments and jobs however new they are, unless the threshold is before 1970.
  const server = {
    heartbeat_grace: "1h",
    ...(!executable && { deployment_gc_threshold: "900000h", job_gc_threshold: "900000h", job_gc_interval: "24h" }),
  };
  const limits = { http_max_conns_per_client: 0 };
  const client = {
    servers: [`127.0.0.1:${executable ? port : port + 1}`],
    memory_total_mb: 100_000,
    gc_max_allocs: 10_000,
  };
  // A server counts as started when it has a node.
  const [api, ...nodes] = await Promise.all([
    startPeer("nomad", { name: "s", server, limits }, { port, without: "client", executable }),
    ...["n1", "n2"].map((name) =>
      startPeer("nomad", { name, client, log_level: "WARN" }, { without: "server", executable }),
    ),
  ]);
  agents.push(...nodes, api);
  await until(async () => (await nodesOf(api)).filter(({ Status }) => Status === "ready").length === 2, "two nodes");
  await changeNode(api, "n2", "eligibility", { Eligibility: "ineligible" });
  return api;
}

const nodesOf = (api: Target) => api.json<{ ID: string; Name: string; Status: string }[]>("GET /v1/nodes");

async function changeNode(api: Target, name: string, path: string, body: object): Promise<void> {
  await api.json(`PUT /v1/node/${(await nodesOf(api)).find(({ Name }) => Name === name)?.ID}/${path}`, body);
}

/** Makes the other node the eligible one. The drain is forced, because an unhealthy replacement would hold it up. */
async function switchNodes(api: Target, event: "eligibility" | "drain"): Promise<void> {
  const [from, to] = event === "eligibility" ? ["n1", "n2"] : ["n2", "n1"];
  await changeNode(api, from, "eligibility", { Eligibility: "ineligible" });
  await changeNode(api, to, "eligibility", { Eligibility: "eligible" });
  if (event === "drain") await changeNode(api, from, "drain", { DrainSpec: { Deadline: -1 } });
}

async function send(api: Target, move: Move, state: JobState | undefined): Promise<string | undefined> {
  const withIDs = (text: string): string =>
    text
      .replace(":alloc", state?.liveIDs[move.allocation ?? 0] ?? "")
      .replace(":deployment", state?.deploymentID ?? "");
  const response = await api.request(withIDs(move.line), move.body && withIDs(JSON.stringify(move.body)));
  const text = await response.text();
  return response.ok ? undefined : text;
}

async function makeMoves(apis: readonly Target[], runs: readonly Run[]): Promise<void> {
  const waiting = [...runs];
  const work = async (): Promise<void> => {
    for (let run = waiting.shift(); run; run = waiting.shift()) {
      const { states } = run;
      const job = states[0] && (await apis[0]?.json<StoredJob>(`GET /v1/job/${run.sequence.id}`));
      const counts = Object.fromEntries((job?.TaskGroups ?? []).map(({ Name, Count }) => [Name, Count]));
      const move = run.sequence.next(states[0]?.observation, counts);
      run.moves.push(move.name);
      run.refusals = await Promise.all(apis.map((api, side) => send(api, move, states[side])));
    }
  };
  await Promise.all(Array.from({ length: REQUESTS_AT_ONCE }, work));
}

/** Waits for both programs, and returns the runs that still agree. */
async function compare(
  apis: readonly Target[],
  runs: readonly Run[],
  onDifference: (difference: Difference) => void,
): Promise<Run[]> {
  const read = async () => {
    const seen = await Promise.all(apis.map(observe));
    return runs.map((run) => ({ run, states: seen.map((jobs) => jobs.get(run.sequence.id)) }));
  };
  const agrees = ({ run, states }: Awaited<ReturnType<typeof read>>[number]): boolean =>
    !run.refusals[0] === !run.refusals[1] && isDeepStrictEqual(states[0]?.observation, states[1]?.observation);
  let results = await read();
  // A busy machine can look settled, so a difference counts only if it is still there after another wait.
  if (!results.every(agrees)) results = await read();
  for (const { run, states } of results.filter((result) => !agrees(result))) {
    const [steppe, nomad] = states.map((state, side) => ({ ...state?.observation, refusal: run.refusals[side] }));
    const { id: job, type } = run.sequence;
    onDifference({ job, type, moves: run.moves, before: run.states[0]?.observation, steppe, nomad } as Difference);
  }
  return results.filter(agrees).map(({ run, states }) => ({ ...run, states, refusals: [] }));
}

/** Runs a sequence for each seed, in new clusters. Returns the number of moves. */
export async function runSequences(
  seeds: readonly number[],
  onDifference: (difference: Difference) => void,
): Promise<number> {
  const agents: Target[] = [];
  try {
    const apis = [await startCluster(agents, STEPPE), await startCluster(agents)];
    let runs = seeds.map((seed): Run => ({ sequence: new Sequence(seed), moves: [], states: [], refusals: [] }));
    let moves = 0;
    for (const step of STEPS) {
      if (step === "job") await makeMoves(apis, runs);
      else {
        for (const run of runs) run.moves.push(step);
        await Promise.all(apis.map((api) => switchNodes(api, step)));
      }
      moves += runs.length;
      runs = await compare(apis, runs, onDifference);
    }
    return moves;
  } finally {
    for (const agent of agents) await agent.stop();
  }
}
