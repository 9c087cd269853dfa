import { systemClock } from "@steppe/shared";

import type { DnsMessage } from "./messages.js";

/** Below the five seconds after which a resolver asks its next name server, which would deny that the name exists. */
const TIMEOUT_MS = 4_000;

/** DNS queries to the node agent. They use its socket, because its listener is outside the group's network. */
export class AgentQueries {
  readonly #send: (query: DnsMessage) => void;
  readonly #pending = new Map<number, (response?: Buffer) => void>();
  #nextId = 0;

  constructor(send: (query: DnsMessage) => void) {
    this.#send = send;
  }

  /** `done` gets no response if the agent does not answer. */
  query(query: Buffer, done: (response?: Buffer) => void): void {
    const id = this.#nextId++;
    const finish = (response?: Buffer): void => {
      timer.clear();
      this.#pending.delete(id);
      done(response);
    };
    const timer = systemClock.after(TIMEOUT_MS, () => finish());
    this.#pending.set(id, finish);
    this.#send({ id, data: query.toString("base64") });
  }

  receive({ id, data }: DnsMessage): void {
    this.#pending.get(id)?.(Buffer.from(data, "base64"));
  }
}
