import { createHash } from "node:crypto";

import type { Endpoint } from "@steppe/api";
import type { Driver } from "@steppe/drivers";
import { BACKGROUND, type Clock, errorMessage, pause, type Timer } from "@steppe/shared";
import { decode, IMAGE_PULL_PATH, type ImagePull, ImagePullSchema, type NodeImage } from "@steppe/structs";

import type { HookProvider } from "../hooks/hook.js";
import { jsonResponse, type NodeRequest, type NodeResponse, objectBody } from "./message.js";

/** Only servers call this, so it is not in the public endpoint table. */
export const IMAGE_PULL_ENDPOINT: Endpoint = {
  method: "PUT",
  path: IMAGE_PULL_PATH,
  kind: "stream",
  capability: "node:write",
  summary: "A server has this node pull an image for a release.",
};

/** Shorter than the timeouts of the servers and proxies between the caller and this node. */
const WAIT_MS = 5_000;
/** A caller repeats its request at once, but a server can first wait 20 seconds for another node. */
const ABANDONED_MS = 30_000;
/** The outcomes that are kept, because a caller repeats its request for as long as the slowest node pulls. */
const PULLS_MAX = 200;

/** `Status` is `unknown` if only the start of the task can tell whether it gets its archive. */
type Outcome = Pick<NodeImage, "Status"> & Partial<NodeImage>;

/** By name. */
type PullDrivers = Pick<ReadonlyMap<string, Pick<Driver, "pullImage">>, "get">;

interface Pull {
  readonly outcome: Promise<Outcome>;
  readonly abandoned: AbortController;
  /** Runs from the last request until the pull has ended. */
  timer?: Timer;
  hasEnded?: true;
}

/** The pulls for releases. One goes on while its request is repeated, and a repeated request gets its outcome. */
export class ImagePulls {
  readonly #drivers: PullDrivers;
  readonly #clock: Clock;
  readonly #archives: HookProvider | undefined;
  readonly #pulls = new Map<string, Pull>();

  constructor(drivers: PullDrivers, clock: Clock, hooks: readonly HookProvider[] = []) {
    this.#drivers = drivers;
    this.#clock = clock;
    this.#archives = hooks.find((provider) => provider.withArchive !== undefined);
  }

  async serve(request: NodeRequest): Promise<NodeResponse> {
    const pull = decode(ImagePullSchema, Object.fromEntries(await objectBody(request)));
    let outcome: Outcome = { Status: "pulling" };
    const ended = this.#findOrBegin(pull).then((result) => void (outcome = result));
    await pause(this.#clock, WAIT_MS, request.signal ?? new AbortController().signal, ended);
    return jsonResponse(outcome);
  }

  #findOrBegin(pull: ImagePull): Promise<Outcome> {
    const key = createHash("sha256").update(JSON.stringify(pull)).digest("hex");
    const found = this.#pulls.get(key) ?? this.#begin(key, pull);
    const abandon = (): void => {
      // A caller that returns after an outage begins the pull again.
      this.#pulls.delete(key);
      found.abandoned.abort();
    };
    found.timer?.clear();
    if (!found.hasEnded) found.timer = this.#clock.after(ABANDONED_MS, abandon, BACKGROUND);
    return found.outcome;
  }

  #begin(key: string, pull: ImagePull): Pull {
    const [oldest = ""] = this.#pulls.keys();
    if (this.#pulls.size >= PULLS_MAX) this.#pulls.delete(oldest);
    const abandoned = new AbortController();
    const outcome = this.#pull(pull, abandoned.signal).finally(() => {
      begun.hasEnded = true;
      begun.timer?.clear();
    });
    const begun: Pull = { outcome, abandoned };
    this.#pulls.set(key, begun);
    return begun;
  }

  async #pull(pull: ImagePull, signal: AbortSignal): Promise<Outcome> {
    try {
      const name = pull.Driver || "docker";
      const driver = this.#drivers.get(name);
      const pullImage = driver?.pullImage?.bind(driver, pull, signal);
      if (!pullImage) throw new Error(`the node has no ${name} driver`);
      const Image = await (pull.Archive
        ? this.#archives?.withArchive?.(pull, pull.Archive, signal, pullImage)
        : pullImage());
      return Image ? { Status: "present", Image } : { Status: "unknown" };
    } catch (error) {
      return { Status: "failed", Error: errorMessage(error) };
    }
  }
}
