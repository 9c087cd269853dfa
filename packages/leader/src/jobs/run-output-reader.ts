import { encryptRunOutput } from "@steppe/access";
import { bodyText, makeRequest } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import { errorMessage, pause } from "@steppe/shared";
import { type Change, type ReadView, runKey, type RunOutputUpdate } from "@steppe/state";
import { isUnreachableNode, type JobRunOutput, type Node, type RememberedRun, RunOutputStatus } from "@steppe/structs";

import type { LeaderContext } from "../loops/leader-context.js";
import type { FullPass, LoopQueue, LoopRun, Pace, Reconciler } from "../loops/leader-loop.js";

export type RunOutputContext = LeaderContext & Pick<ServerContext, "nodeAgents" | "keyring">;

const READ_TIMEOUT_MS = 5000;
const RETRY_MS = 15_000;
/** A task of a lost allocation may still write while its log is read. */
const RESPONSE_BYTES_MAX = 1024 * 1024;
/** The node has no such allocation, task or log, so a retry would not help. */
const FINAL_STATUSES: readonly number[] = [400, 404];

/**
 * Reads the end of each failed run's output from its node, and stores it encrypted. A node that does not respond is
 * retried for as long as the allocation exists. A key is that of a remembered run.
 */
export class RunOutputReader implements Reconciler {
  readonly name = "run-output-reader";
  readonly pace: Pace = { batchSize: 20, concurrency: 4 };
  readonly fullPass: FullPass = { keys: pendingKeys, hasWork: (key) => this.#pending(key) !== undefined };
  readonly #context: RunOutputContext;

  constructor(context: RunOutputContext) {
    this.#context = context;
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    for (const change of changes)
      if (change.table === "jobRuns" && change.after?.OutputStatus === RunOutputStatus.pending)
        queue.enqueue(change.key);
  }

  async reconcile(keys: readonly string[], run: LoopRun): Promise<void> {
    await this.read(keys);
    for (const key of keys) if (this.#pending(key)) run.enqueue(key, RETRY_MS);
  }

  /**
   * Tries once to store the output of these runs. Nodes in `silent` are skipped, and a node that does not respond is
   * added to it, so that each costs one timeout at most.
   */
  async read(keys: readonly string[], silent = new Set<string>()): Promise<void> {
    const { state } = this.#context;
    const runs = keys.flatMap((key) => this.#pending(key) ?? []);
    const byNode = Map.groupBy(runs, ({ AllocID }) => state.get("allocations", AllocID)?.NodeID ?? "");
    await Promise.all([...byNode].map(([nodeID, ofNode]) => this.#readFromNode(nodeID, ofNode, silent)));
  }

  #pending(key: string): RememberedRun | undefined {
    const run = this.#context.state.get("jobRuns", key);
    return run?.OutputStatus === RunOutputStatus.pending ? run : undefined;
  }

  async #readFromNode(nodeID: string, runs: readonly RememberedRun[], silent: Set<string>): Promise<void> {
    const { state, keyring, propose, logger, config } = this.#context;
    const node = state.get("nodes", nodeID);
    const isWanted = node !== undefined && config.settings.run_history.output_bytes > 0;
    if (isWanted && (silent.has(nodeID) || isUnreachableNode(node))) return;
    const outputs: RunOutputUpdate[] = [];
    try {
      for (const run of runs) {
        const { Namespace, JobID, ID, AllocID } = run;
        const output = isWanted ? await this.#fetch(node, run) : undefined;
        outputs.push({ Namespace, JobID, ID, AllocID, Output: output ? encryptRunOutput(keyring, run, output) : null });
      }
    } catch (error) {
      silent.add(nodeID);
      logger.debug("cannot store the output of a failed run yet", { node: nodeID, error: errorMessage(error) });
    }
    if (outputs.length > 0) await propose("jobRunOutputsSet", { outputs });
  }

  /** Undefined if the node no longer has the logs. Rejects if it does not respond. */
  async #fetch(node: Node, { AllocID, Task }: RememberedRun): Promise<JobRunOutput | undefined> {
    const { nodeAgents, clock, config } = this.#context;
    const bytesMax = config.settings.run_history.output_bytes;
    const over = new AbortController();
    const readLog = async (type: string): Promise<string | undefined> => {
      const query = new URLSearchParams({ task: Task, type, plain: "true", origin: "end", offset: String(bytesMax) });
      const url = `/v1/client/fs/logs/${AllocID}?${query.toString()}`;
      const response = await nodeAgents.serve(node, makeRequest({ url }, over));
      const text = await bodyText(response, RESPONSE_BYTES_MAX);
      if (response.status === 200) return text;
      if (FINAL_STATUSES.includes(response.status)) return undefined;
      throw new Error(`the node responds with status ${response.status}`);
    };
    const timeout = async (): Promise<never> => {
      await pause(clock, READ_TIMEOUT_MS, over.signal);
      throw new Error("the node has not responded");
    };
    const reads = Promise.all([readLog("stdout"), readLog("stderr")]);
    const [stdout, stderr] = await Promise.race([reads, timeout()]).finally(() => over.abort());
    return (stdout ?? stderr) === undefined ? undefined : endsOf(stdout ?? "", stderr ?? "", bytesMax);
  }
}

/** Each stream gets half of the bytes, and what the other one leaves. */
function endsOf(stdout: string, stderr: string, bytesMax: number): JobRunOutput {
  const Stderr = lastBytes(stderr, Math.max(Math.ceil(bytesMax / 2), bytesMax - Buffer.byteLength(stdout)));
  return { Stdout: lastBytes(stdout, bytesMax - Buffer.byteLength(Stderr)), Stderr };
}

/** The end of a text, from the start of a character. */
function lastBytes(text: string, bytesMax: number): string {
  const bytes = Buffer.from(text);
  let start = Math.max(0, bytes.length - bytesMax);
  while (((bytes[start] ?? 0) & 0xc0) === 0x80) start++;
  return bytes.toString("utf8", start);
}

function* pendingKeys(view: ReadView): Generator<string> {
  for (const run of view.byIndex("jobRuns", "byOutputStatus", RunOutputStatus.pending)) yield runKey(run);
}
