import { endpoints } from "@steppe/api";
import { handlers, type NomadContext } from "@steppe/nomad";
import { makePropose } from "@steppe/peers";
import { makeRequest, nomadDialect, parseJsonBody, parseRequest, DISABLED_TOKEN, unrestricted } from "@steppe/pipeline";
import { pause, systemClock } from "@steppe/shared";
import { StateStore } from "@steppe/state";
import { EvalStatus } from "@steppe/structs";

/** The first election, and the new leader's first entries, go first. */
const DELAY_MS = 300;
/** V8 optimizes a function after about 400 calls. */
const ROUNDS = 60;
const JOBS_PER_ROUND = 10;
const PAUSE_MS = 5;
/** With this many real entries, the server is in use, which warms it up anyway. */
const BUSY_ENTRIES = 200;
const IDENTITY = unrestricted("warm-up", DISABLED_TOKEN);

/**
 * Registers jobs in a state of its own, which is then discarded, so that V8 has compiled the code of a write before the
 * first real one. It has no effect on the server's state, log or metrics. Resolves with the number of jobs.
 */
export async function warmUp(server: NomadContext, signal: AbortSignal): Promise<number> {
  const busyIndex = server.state.appliedIndex + BUSY_ENTRIES;
  while (server.raft.leaderId() === 0 && !signal.aborted) await pause(systemClock, DELAY_MS, signal);
  await pause(systemClock, DELAY_MS, signal);
  let registered = 0;
  for (let round = 0; round < ROUNDS && !signal.aborted && server.state.appliedIndex < busyIndex; round++) {
    // With a new state for each round, no object lives long enough to enlarge the heap.
    const context = withOwnState(server);
    for (let i = 0; i < JOBS_PER_ROUND; i++) await register(context, `warm-up-${registered++}`, i === 0);
    await pause(systemClock, PAUSE_MS, signal);
  }
  return registered;
}

function withOwnState(server: NomadContext): NomadContext {
  const state = new StateStore();
  const log = {
    configuration: () => [],
    propose: (data: Uint8Array) => {
      const index = state.appliedIndex + 1;
      return Promise.resolve({ index, result: state.apply([{ index, term: 1, data }])[0] });
    },
  };
  return { ...server, state, propose: makePropose(log, { olderThan: () => undefined }, state) };
}

async function register(context: NomadContext, id: string, withService: boolean): Promise<void> {
  const route = { name: "registerJob", endpoint: endpoints.registerJob, params: {} };
  const request = parseRequest(makeRequest({ url: "/v1/jobs" }), route, nomadDialect, context.config.region);
  request.identity = IDENTITY;
  request.body = parseJsonBody(Buffer.from(JSON.stringify({ Job: sampleJob(id, withService) })));
  const { data } = await handlers.registerJob(context, request);
  const evaluation = context.state.get("evaluations", (data as { EvalID: string }).EvalID);
  if (evaluation)
    await context.propose("evalUpsert", { evaluations: [{ ...evaluation, Status: EvalStatus.complete }] });
}

function sampleJob(ID: string, withService: boolean): object {
  const task = { Name: "task", Driver: "exec", Config: { command: "true" }, Resources: { CPU: 100, MemoryMB: 64 } };
  const check = { Type: "http", Path: "/", Interval: "10s", Timeout: "2s" };
  const service = {
    Networks: [{ DynamicPorts: [{ Label: "http" }] }],
    Services: [{ Name: "web", Provider: "nomad", PortLabel: "http", Checks: [check] }],
  };
  const group = { Name: "group", Count: 1, Tasks: [task], ...(withService && service) };
  return { ID, Name: ID, Type: "service", Datacenters: ["dc1"], TaskGroups: [group] };
}
