import type { Socket } from "node:net";

/** Counts the connections of each client address. */
export class ConnectionLimit {
  readonly #max: number;
  readonly #counts = new Map<string, number>();
  readonly #addresses = new WeakMap<Socket, string>();

  /** Allows `max` concurrent connections from one address; 0 means no limit. */
  constructor(max: number) {
    this.#max = max;
  }

  /** Counts a connection until it closes. Returns false if it exceeds the limit. */
  admit(socket: Socket): boolean {
    if (this.#max === 0) return true;
    const address = socket.remoteAddress ?? "";
    const count = (this.#counts.get(address) ?? 0) + 1;
    this.#counts.set(address, count);
    this.#addresses.set(socket, address);
    socket.once("close", () => this.release(socket));
    return count <= this.#max;
  }

  /** Stops counting a connection. */
  release(socket: Socket): void {
    const address = this.#addresses.get(socket);
    if (address === undefined) return;
    this.#addresses.delete(socket);
    const left = (this.#counts.get(address) ?? 1) - 1;
    if (left === 0) this.#counts.delete(address);
    else this.#counts.set(address, left);
  }
}
