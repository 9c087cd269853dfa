import { PassThrough } from "node:stream";

import type { ServerContext } from "@steppe/server-context";
import { type ParsedRequest, readdressed } from "@steppe/pipeline";
import { errorMessage, sleep } from "@steppe/shared";
import { jobKey } from "@steppe/state";
import type { Allocation } from "@steppe/structs";

import { errors } from "./errors.js";
import type { Handlers } from "./nomad-context.js";

/** Outputs that are read at once: each is a stream from its node. The newest allocations come first. */
const OUTPUTS_MAX = 100;
const OUTPUTS = ["stdout", "stderr"] as const;
/** How much of each output there is already is told, unless the request says `tail`. */
const TAIL_BYTES = 8 * 1024;
const TAIL_BYTES_MAX = 1024 * 1024;
/** How soon an allocation that comes later is read, too. */
const LOOK_MS = 1000;

interface Output {
  readonly alloc: Allocation;
  readonly task: string;
  readonly type: (typeof OUTPUTS)[number];
}

/** What all tasks of a job write, over one connection. */
export const jobLogHandlers = {
  streamJobLogs: async (context, request) => {
    // Any server may be asked, also one that has not heard of the job yet.
    await context.raft.readIndex();
    const { namespace, params, query } = request;
    if (!context.state.get("jobs", jobKey(namespace, params.id))) throw errors.unknownJob({ jobID: params.id });
    const stream = new PassThrough();
    const joined = new JoinedLogs(context, request, stream);
    joined.run(query.get("follow") === "true").then(
      () => stream.end(),
      (error: unknown) => {
        context.logger.error(`reading the logs of job ${params.id}: ${errorMessage(error)}`);
        stream.destroy();
      },
    );
    return { stream, contentType: "application/json", headers: { "Cache-Control": "no-cache" } };
  },
} satisfies Partial<Handlers>;

class JoinedLogs {
  readonly #context: ServerContext;
  readonly #request: ParsedRequest<"id">;
  readonly #stream: PassThrough;
  readonly #known = new Set<string>();
  #open = 0;

  constructor(context: ServerContext, request: ParsedRequest<"id">, stream: PassThrough) {
    this.#context = context;
    this.#request = request;
    this.#stream = stream;
    // One for each output that waits until the reader has taken what there is.
    stream.setMaxListeners(OUTPUTS_MAX + 10);
  }

  /** Resolves when everything was told; of a job that is followed, when nobody reads any more. */
  async run(follow: boolean): Promise<void> {
    while (!this.#isOver()) {
      const reads = this.#fresh().map((output) => this.#read(output, follow));
      if (follow) await this.#pause();
      else if (reads.length === 0) return;
      else await Promise.all(reads);
    }
  }

  #isOver(): boolean {
    return this.#stream.destroyed || this.#request.source.signal?.aborted === true;
  }

  #pause(): Promise<void> {
    // So that a reader who has gone without a word is noticed.
    if (!this.#isOver()) this.#stream.write("{}\n");
    return sleep(this.#context.clock, LOOK_MS);
  }

  /** Outputs that are not read yet. */
  #fresh(): Output[] {
    const { namespace, params, query } = this.#request;
    const [only, task, type] = ["group", "task", "type"].map((name) => query.get(name) ?? "");
    const found: Output[] = [];
    const allocations = this.#context.state
      .byIndex("allocations", "byJob", jobKey(namespace, params.id))
      .filter((alloc) => !alloc.NextAllocation && (only === "" || alloc.TaskGroup === only))
      .sort((a, b) => b.CreateIndex - a.CreateIndex);
    for (const alloc of allocations) {
      for (const name of Object.keys(alloc.TaskStates ?? {})) {
        for (const output of OUTPUTS) {
          const key = `${alloc.ID} ${name} ${output}`;
          const isWanted = (task === "" || name === task) && (type === "" || output === type);
          if (!isWanted || this.#known.has(key) || this.#open + found.length >= OUTPUTS_MAX) continue;
          this.#known.add(key);
          found.push({ alloc, task: name, type: output });
        }
      }
    }
    return found;
  }

  async #read({ alloc, task, type }: Output, follow: boolean): Promise<void> {
    const { state, nodeAgents } = this.#context;
    const node = state.get("nodes", alloc.NodeID);
    if (node === undefined) return;
    const asked = Number(this.#request.query.get("tail") ?? TAIL_BYTES);
    const tail = Math.min(TAIL_BYTES_MAX, Number.isInteger(asked) && asked >= 0 ? asked : TAIL_BYTES);
    const query = new URLSearchParams({ task, type, plain: "true", origin: "end", offset: String(tail) });
    if (follow) query.set("follow", "true");
    const url = `/v1/client/fs/logs/${alloc.ID}?${query.toString()}`;
    const about = { AllocID: alloc.ID, AllocName: alloc.Name, Task: task, Type: type };
    this.#open++;
    try {
      const { status, body } = await nodeAgents.serve(node, readdressed(this.#request.source, url));
      // A node that is gone, or files that were collected, must not keep the others from being read.
      if (status !== 200) return;
      const decoder = new TextDecoder();
      let isFirst = true;
      for await (const piece of typeof body === "string" || Buffer.isBuffer(body) ? [Buffer.from(body)] : body) {
        if (this.#isOver()) return;
        const text = decoder.decode(isFirst ? fromLine(piece as Buffer, tail) : (piece as Buffer), { stream: true });
        isFirst = false;
        if (text !== "") await this.#write({ ...about, Data: text });
      }
    } catch {
      // The same: it is read no further.
    } finally {
      this.#open--;
    }
  }

  /** Waits for a slow reader: what tasks write faster than it is read stays in their files. */
  async #write(line: object): Promise<void> {
    if (this.#stream.write(`${JSON.stringify(line)}\n`) || this.#isOver()) return;
    await new Promise<void>((resolve) => {
      const go = (): void => {
        this.#stream.off("drain", go).off("close", go);
        resolve();
      };
      this.#stream.on("drain", go).on("close", go);
    });
  }
}

/** The end of a log begins within a line, where there is more before it: that line is left out. */
function fromLine(piece: Buffer, tailBytes: number): Buffer {
  const end = piece.length < tailBytes ? -1 : piece.indexOf(10);
  return piece.subarray(end + 1);
}
