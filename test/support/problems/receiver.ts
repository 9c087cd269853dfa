import { once } from "node:events";
import { createServer, type IncomingHttpHeaders } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";

/** The part of the URLs that must appear nowhere else. */
export const URL_SECRET = "T0ken-of-the-hook";

export interface Received {
  readonly method: string;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

/** A webhook and a heartbeat monitor on loopback. They keep only the requests that they accept. */
export class Receiver {
  readonly messages: Received[] = [];
  readonly beats: Received[] = [];
  /** The status of the responses. */
  readonly status = { webhook: 200, heartbeat: 200 };
  readonly #server = createServer((request, response) => {
    const { method = "", headers, url = "" } = request;
    const isBeat = url.startsWith("/beat/");
    void text(request).then((body) => {
      response.statusCode = isBeat ? this.status.heartbeat : this.status.webhook;
      if (response.statusCode < 300) (isBeat ? this.beats : this.messages).push({ method, headers, body });
      response.setHeader("Connection", "close").end(`a response that repeats ${url}`);
    });
  });

  static async start(): Promise<Receiver> {
    const receiver = new Receiver();
    await once(receiver.#server.listen(0, "127.0.0.1"), "listening");
    return receiver;
  }

  get webhook(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/hook/${URL_SECRET}`;
  }

  get heartbeat(): string {
    return this.webhook.replace("/hook/", "/beat/");
  }

  /** The alerts in all messages, which must have the format of ntfy. */
  get alerts(): string[] {
    return this.messages.flatMap(({ body }) => alertsIn(body));
  }

  async stop(): Promise<void> {
    this.#server.closeAllConnections();
    await once(this.#server.close(), "close");
  }
}

/** The first line of each alert in a message. */
export const alertsIn = (message: string): string[] =>
  message.match(/^(NOW |STILL )?(CRITICAL|WARNING|ENDED): .*/gm) ?? [];
