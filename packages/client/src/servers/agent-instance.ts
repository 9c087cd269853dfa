import * as path from "node:path";

import { type Endpoint, NODE_INSTANCE_PATH, nodeInstance } from "@steppe/api";
import { type Clock, errorMessage, type Logger, type Random } from "@steppe/shared";
import { writeDurably } from "@steppe/shared/small-file";

import { directoryLocation } from "../state/directory-location.js";
import { readIdentityFile } from "./node-identity.js";

/** Only servers call it, so it is not in the public endpoint table. */
export const INSTANCE_ENDPOINT: Endpoint = {
  method: "GET",
  path: NODE_INSTANCE_PATH,
  kind: "stream",
  capability: "node:read",
  summary: "A server finds out which process holds this node's ID.",
};

const REFUSAL_FILE = "duplicate";

/**
 * This process as the holder of the node's ID. A copy of the data directory has the ID and the secret too, so the
 * servers tell the two apart by their instances, and refuse one of them.
 *
 * The refusal outlasts a restart. The copy would otherwise get the ID at the next reboot of the original, and run its
 * allocations on outdated volumes.
 */
export class AgentInstance {
  readonly id: string;
  readonly #file: string;
  readonly #logger: Logger;
  #refusal: string | undefined;

  private constructor(id: string, file: string, refusal: string | undefined, logger: Logger) {
    this.id = id;
    this.#file = file;
    this.#refusal = refusal;
    this.#logger = logger;
  }

  /** `directory` is the client's state directory. @throws `identityUnreadable` */
  static async open(
    directory: string,
    sources: { clock: Clock; random: Random; logger: Logger },
  ): Promise<AgentInstance> {
    const { clock, random, logger } = sources;
    const location = await directoryLocation(directory);
    const id = nodeInstance({ startedMs: clock.nowMs(), location, random: random.uuid().slice(0, 8) });
    const file = path.join(directory, REFUSAL_FILE);
    const instance = new AgentInstance(id, file, (await readIdentityFile(file))?.trim(), logger);
    if (instance.refusal !== undefined) logger.error(instance.refusal);
    return instance;
  }

  /** Set once the servers have refused this agent: what the operator can do. */
  get refusal(): string | undefined {
    if (this.#refusal === undefined) return undefined;
    return (
      `${this.#refusal} This agent runs no tasks. To add this machine as a new node, give it a name of its own, stop ` +
      `the agent, move its data_dir away, and start it again. If this is the copy to keep, remove the other one for ` +
      `good, delete ${this.#file}, and restart the agent`
    );
  }

  async refuse(reason: string): Promise<void> {
    this.#refusal = reason;
    this.#logger.error(this.refusal ?? reason);
    await writeDurably(this.#file, `${reason}\n`).catch((error: unknown) =>
      this.#logger.warn("cannot save that this agent is refused", { error: errorMessage(error) }),
    );
  }
}
