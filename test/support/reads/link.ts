import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";

/** A TCP proxy on loopback that can delay or drop what it carries. */
export class Link {
  /** `HOST:PORT`. */
  target = "";
  /** In each direction. */
  delayMs = 0;
  drops = false;
  /** For each chunk of a request with `counted` in it, the connection that has carried it. */
  readonly counted: Socket[] = [];
  readonly #sockets = new Set<Socket>();
  readonly #server = createServer({ noDelay: true }, (near) => {
    const far = connect({ host: "127.0.0.1", port: Number(this.target.split(":")[1]), noDelay: true });
    near.on("data", (bytes) => bytes.includes("counted") && this.counted.push(near));
    this.#carry(near, far);
    this.#carry(far, near);
  });

  /** Returns the address to advertise. */
  async listen(): Promise<string> {
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  close(): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #carry(from: Socket, to: Socket): void {
    this.#sockets.add(from);
    from.on("data", (bytes) => this.drops || setTimeout(() => to.write(bytes), this.delayMs).unref());
    from.on("error", () => to.destroy()).on("close", () => to.destroy());
  }
}
