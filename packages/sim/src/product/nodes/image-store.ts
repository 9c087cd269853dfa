import { inBackground } from "@steppe/shared";
import type { ImagePull, NodeImage } from "@steppe/structs";

import type { SimulatedProcess } from "../../process.js";
import { isMistyped } from "../model/job-file.js";

/** With it a copy is still healthy before its deadline. */
export const PULL_MS_MAX = 3000;

interface PullAttempt {
  /** Only this agent knows of it. */
  readonly agent: SimulatedProcess;
  outcome: Partial<NodeImage>;
}

/** The images of a machine's engine. The registry has every image whose name is not mistyped. */
export class SimulatedImageStore {
  readonly #images = new Set<string>();
  readonly #attempts = new Map<string, PullAttempt>();
  isRegistryAway = false;

  constructor(private readonly drawPullMs: () => number) {}

  has(image: string): boolean {
    return this.#images.has(image);
  }

  /** Resolves with the error that the driver would report, if the pull fails. */
  async pull(image: string, agent: SimulatedProcess): Promise<string | undefined> {
    if (this.has(image)) return undefined;
    await agent.sleep(this.drawPullMs());
    if (this.isRegistryAway) return `Failed to pull \`${image}\`: connection refused`;
    if (isMistyped(image)) return `Failed to pull \`${image}\`: manifest unknown`;
    this.#images.add(image);
    return undefined;
  }

  /** The response to a leader's request, which the leader repeats until the pull has ended. */
  pullAhead({ Image, Attempt }: ImagePull, agent: SimulatedProcess): Partial<NodeImage> {
    if (this.has(Image)) return { Status: "present" };
    const known = this.#attempts.get(Attempt);
    if (known?.agent === agent) return known.outcome;
    const attempt: PullAttempt = { agent, outcome: { Status: "pulling" } };
    this.#attempts.set(Attempt, attempt);
    inBackground(this.pull(Image, agent).then((Error) => Error && (attempt.outcome = { Status: "failed", Error })));
    return attempt.outcome;
  }
}
