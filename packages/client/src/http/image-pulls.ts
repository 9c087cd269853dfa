import { createHash } from "node:crypto";

import type { Endpoint } from "@steppe/api";
import type { Driver } from "@steppe/drivers";
import { type Clock, errorMessage, pause } from "@steppe/shared";
import { decode, type ImagePull, ImagePullSchema, type NodeImage } from "@steppe/structs";

import { jsonResponse, type NodeRequest, type NodeResponse, objectBody } from "./message.js";

/** Only servers call this, so it is not in the public endpoint table. */
export const IMAGE_PULL_ENDPOINT: Endpoint = {
  method: "PUT",
  path: "/v1/client/image-pull",
  kind: "stream",
  capability: "node:write",
  summary: "A server has this node pull an image for a release.",
};

/** Shorter than the timeouts of the servers and proxies between the caller and this node. */
const WAIT_MS = 5_000;
/** The outcomes that are kept, because a caller repeats its request for as long as the slowest node pulls. */
const PULLS_MAX = 200;

type Outcome = Pick<NodeImage, "Status"> & Partial<NodeImage>;

/** The pulls for releases. One outlasts its request, and a repeated request gets its outcome. */
export class ImagePulls {
  readonly #driver: Pick<Driver, "pullImage"> | undefined;
  readonly #clock: Clock;
  readonly #pulls = new Map<string, Promise<Outcome>>();

  constructor(driver: Pick<Driver, "pullImage"> | undefined, clock: Clock) {
    this.#driver = driver;
    this.#clock = clock;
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
    const known = this.#pulls.get(key);
    if (known) return known;
    const [oldest = ""] = this.#pulls.keys();
    if (this.#pulls.size >= PULLS_MAX) this.#pulls.delete(oldest);
    const begun = this.#pull(pull);
    this.#pulls.set(key, begun);
    return begun;
  }

  async #pull(pull: ImagePull): Promise<Outcome> {
    try {
      if (!this.#driver?.pullImage) throw new Error("the node has no docker driver");
      return { Status: "present", Image: await this.#driver.pullImage(pull) };
    } catch (error) {
      return { Status: "failed", Error: errorMessage(error) };
    }
  }
}
