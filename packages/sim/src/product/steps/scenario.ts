import type { JsonRequest } from "@steppe/api";
import { errorMessage, inBackground, type Random, SteppeError } from "@steppe/shared";
import type { ReadView } from "@steppe/state";

import { SimulatedProcess } from "../../process.js";
import type { World } from "../../world.js";
import type { SimulatedAuthority } from "../cluster/authority.js";
import { SimulatedHttpClient } from "../cluster/http-client.js";
import { httpAddressOf } from "../cluster/server-context.js";
import type { Servers } from "../cluster/servers.js";
import type { Intent, Model } from "../model/model.js";
import type { Outcome } from "../model/possibilities.js";
import type { Nodes } from "../nodes/nodes.js";
import type { CommittedState } from "../promises/committed-state.js";
import type { Promises } from "../promises/promises.js";
import type { Story } from "../story/story.js";
import { pick } from "./choices.js";
import type { Release, SimulatedJob } from "./jobs.js";

const TIMEOUT_MS = 10_000;
const OUTCOME_MS = 30_000;
const RETRY_MS = 500;

export interface ScenarioParts {
  readonly world: World;
  readonly story: Story;
  readonly servers: Servers;
  readonly nodes: Nodes;
  readonly state: CommittedState;
  readonly promises: Promises;
  readonly authority: SimulatedAuthority;
  readonly model: Model;
  readonly hasFastCollector: boolean;
  /** Whether the run begins with servers of an older release, which keep fewer promises. */
  readonly hasOlderServers: boolean;
  /** Whether jobs of every type preempt. */
  readonly hasPreemption: boolean;
  /** The jobs that the seed has chosen, and those of them that this run has. */
  readonly chosenJobs: readonly SimulatedJob[];
  readonly jobs: readonly SimulatedJob[];
}

/** A request, and the command with which an operator would send it. */
export interface Command extends Pick<JsonRequest, "path" | "body"> {
  readonly text: string;
  readonly method?: JsonRequest["method"];
  readonly job?: string | undefined;
  /** What the model makes of it. */
  readonly intent?: Intent | undefined;
  /** A request that the command sends first, and without which it fails. */
  readonly preparation?: Pick<JsonRequest, "path" | "body"> | undefined;
}

/** One thing that can happen at any moment. It draws all its choices from `random`, which no other step uses. */
export type Step = (scenario: Scenario, random: Random, number: number) => Promise<unknown> | void;

/** The cluster as operators and faults act on it. */
export class Scenario {
  readonly parts: ScenarioParts;
  /** What the operators have last submitted, by job. */
  readonly releases = new Map<string, Release>();
  readonly snapshots: {
    readonly savedMs: number;
    readonly staleMs: number;
    readonly index: number;
    readonly chunks: Buffer[];
  }[] = [];
  /** The allocations whose registration an operator has deleted. */
  readonly deregistered = new Set<string>();
  /** How many commands wait for their response. */
  commandsUnderWay = 0;
  readonly #process: SimulatedProcess;
  readonly #random: Random;
  readonly #client: SimulatedHttpClient;

  constructor(parts: ScenarioParts) {
    this.parts = parts;
    this.#random = parts.world.randomFor("operators");
    this.#process = new SimulatedProcess(parts.world, { rate: 1, wallOffsetMs: 0 }, this.#random);
    this.#client = new SimulatedHttpClient(parts.servers, this.#process, this.#random);
  }

  get view(): ReadView {
    return this.parts.state.view;
  }

  /** Once the faults have ended, random steps must send no more commands: only the run's closing sequence does. */
  get haveFaultsEnded(): boolean {
    return this.parts.servers.environment.faults.quiet;
  }

  sleep(delayMs: number): Promise<void> {
    return this.#process.sleep(delayMs);
  }

  /** Ends a fault after this time. */
  later(delaySeconds: number, fn: () => void): void {
    inBackground(this.sleep(delaySeconds * 1000).then(fn));
  }

  /** The choice does not depend on which jobs a shrunk run has left out. */
  pickJob(random: Random, fits: (job: SimulatedJob) => unknown = () => true): SimulatedJob | undefined {
    const job = pick(random, this.parts.chosenJobs.filter(fits));
    return job && this.parts.jobs.includes(job) ? job : undefined;
  }

  /** Makes the end of the run wait for `command`, for at most `OUTCOME_MS`: it never settles if its server dies. */
  awaitOutcome<T>(command: Promise<T>): Promise<T> {
    this.commandsUnderWay++;
    inBackground(
      Promise.race([Promise.allSettled([command]), this.sleep(OUTCOME_MS)]).then(() => this.commandsUnderWay--),
    );
    return command;
  }

  /** Sends a command once. Resolves with undefined if it fails, which any command may. */
  async send<T = object>(command: Command): Promise<T | undefined> {
    const { story } = this.parts;
    story.tell(`$ ${command.text}`, command.job);
    try {
      return await this.awaitOutcome(this.request<T>(command));
    } catch (error) {
      story.tell(`  ${command.text} fails: ${errorMessage(error).replace(/\s+/g, " ").slice(0, 160)}`, command.job);
      return undefined;
    }
  }

  /** Repeats a command until it succeeds, or has failed `attempts` times. */
  async insist(command: Command, attempts = 40): Promise<void> {
    const { story } = this.parts;
    story.tell(`$ ${command.text}`, command.job);
    for (let attempt = 1; ; attempt++) {
      try {
        await this.request(command);
        return;
      } catch (error) {
        if (attempt === attempts)
          return story.broken("commands succeed", `${command.text}: ${errorMessage(error)}`, command.job);
      }
      await this.sleep(RETRY_MS);
    }
  }

  async request<T>(command: Omit<Command, "text">): Promise<T> {
    if (command.preparation) await this.#exchange(command.preparation);
    const finish = command.intent && this.parts.model.begin(command.intent);
    try {
      const response = await this.#exchange<T>(command);
      finish?.("acknowledged");
      return response;
    } catch (error) {
      finish?.(this.#outcomeOf(error));
      throw error;
    }
  }

  /** As in Nomad, many refusals have the status 500, which a command that was interrupted has too. */
  #outcomeOf(error: unknown): Outcome {
    if (/connection refused|No cluster leader/.test(errorMessage(error))) return "refused";
    if (!(error instanceof SteppeError) || error.code !== "unexpectedResponse") return "unknown";
    const mayBeInterrupted = this.parts.state.hasRecentServerFault || /leader|timed out|may have/.test(error.message);
    return error.status >= 499 && mayBeInterrupted ? "unknown" : "refused";
  }

  async #exchange<T>({ method = "PUT", path, body }: Omit<Command, "text">): Promise<T> {
    const { all } = this.parts.servers;
    const running = all.filter(({ driver }) => driver);
    const server = pick(this.#random, running.length > 0 ? running : all);
    const address = server ? httpAddressOf(server.address) : "";
    return (await this.#client.request<T>({ method, path, body, address, timeoutMs: TIMEOUT_MS })).data ?? ({} as T);
  }
}
