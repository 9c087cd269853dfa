// restic's REST protocol on loopback, for one work. The servers have the credentials, and decide what is allowed.
import { createHash, randomBytes, timingSafeEqual } from "node:crypto";
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { finished, pipeline } from "node:stream/promises";

import type { JsonRequest, ResponseStream } from "@steppe/api";
import { type Clock, inBackground, pause } from "@steppe/shared";
import { REPOSITORY_HEADERS, type RepositoryAccess, type RepositoryAction } from "@steppe/structs";

import { hasStatus, responseText, type ServerPool } from "../servers/server-pool.js";

const IDLE_TIMEOUT_MS = 150_000;
const RETRY_MS = 1000;
const REASON_CHARACTERS_MAX = 200;
/** The servers' statuses that no retry changes, with those that restic expects. It retries after any other. */
const FINAL_STATUSES = [
  [403, 403],
  [410, 404],
  [416, 416],
] as const;

const hashOf = (value = ""): Buffer => createHash("sha256").update(value).digest();

const finalStatusOf = (error: unknown): number | undefined =>
  FINAL_STATUSES.find(([status]) => hasStatus(error, status))?.[1];

export interface RelayOptions {
  readonly pool: Pick<ServerPool, "addresses" | "streamFrom">;
  readonly nodeId: string;
  readonly grant: string;
  readonly clock: Clock;
}

interface Exchange {
  readonly request: IncomingMessage;
  readonly file: string;
  readonly signal: AbortSignal;
}

export class RepositoryRelay {
  readonly #server = createServer({ requestTimeout: 0, keepAliveTimeout: 0 }, (request, response) =>
    inBackground(this.#serve(request, response)),
  );
  /** Tasks on the host's network reach the port too. */
  readonly #password = randomBytes(24).toString("hex");
  /** By the lock's file. */
  readonly #receipts = new Map<string, string>();
  /** The servers whose last request has failed, the latest last. */
  readonly #failed = new Set<string>();
  #isFailing = false;

  constructor(private readonly options: RelayOptions) {}

  async listen(): Promise<Omit<RepositoryAccess, "Password">> {
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
    return {
      Location: `rest:http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/`,
      Environment: { RESTIC_REST_USERNAME: "steppe", RESTIC_REST_PASSWORD: this.#password },
    };
  }

  close(): void {
    this.#server.close().closeAllConnections();
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    if (!timingSafeEqual(hashOf(`Basic ${btoa(`steppe:${this.#password}`)}`), hashOf(request.headers.authorization)))
      return void response.writeHead(401, { Connection: "close" }).end();
    const gone = new AbortController();
    response.on("close", () => response.writableFinished || gone.abort());
    try {
      await this.#forward({ request, file: (request.url ?? "").slice(1), signal: gone.signal }, response);
    } catch (error) {
      if (response.headersSent) return void response.destroy();
      // restic shows the status line, and no body. It would report a broken pipe instead if it were still sending.
      const reason = responseText(error)
        .replace(/[^ -~]+/g, " ")
        .slice(0, REASON_CHARACTERS_MAX);
      await finished(request.unpipe().resume()).catch(() => undefined);
      response.writeHead(finalStatusOf(error) ?? 502, reason).end();
    }
  }

  async #forward(exchange: Exchange, response: ServerResponse): Promise<void> {
    const { request, file } = exchange;
    const receipt = this.#receipts.get(file);
    if (request.method === "GET") {
      const isList = file.endsWith("/");
      const body = await this.#send(isList ? "list" : "read", { ...exchange, file: file.replace(/\/$/, "") });
      for (const name of ["content-type", "content-length"])
        if (body.headers?.[name]) response.setHeader(name, body.headers[name]);
      return await pipeline(body, response);
    }
    if (request.method === "HEAD") {
      const size = await text(await this.#send("size", exchange));
      response.writeHead(size === "" ? 404 : 200, { "Content-Length": Number(size) });
    } else if (request.method === "POST") await this.#add(exchange);
    else if (request.method === "DELETE" && receipt) {
      await text(await this.#send("unlock", exchange, { headers: { [REPOSITORY_HEADERS.receipt]: receipt } }));
    } else response.writeHead(403);
    response.end();
  }

  async #add(exchange: Exchange): Promise<void> {
    const { request, file, signal } = exchange;
    // In an outage an upload waits unread. Its repetitions would count as progress, and the work would not end.
    while (this.#isFailing)
      await this.#send("size", exchange).then(text, async (error: unknown) => {
        if (signal.aborted || finalStatusOf(error)) throw error;
        await pause(this.options.clock, RETRY_MS, signal);
      });
    if (file.startsWith("locks/") && !this.#receipts.has(file))
      this.#receipts.set(file, await text(await this.#send("claim", exchange)));
    const headers = { "Content-Length": request.headers["content-length"] ?? "0" };
    await text(await this.#send("add", exchange, { headers, upload: request }));
  }

  /** Tries one server. restic repeats a request that fails, which then goes to the next one. */
  async #send(
    action: RepositoryAction,
    { request, file, signal }: Exchange,
    extra: Pick<JsonRequest, "headers" | "upload"> = {},
  ): Promise<ResponseStream> {
    const { pool, nodeId, grant } = this.options;
    const failed = [...this.#failed];
    const [address = ""] = pool.addresses().sort((a, b) => failed.indexOf(a) - failed.indexOf(b));
    const query = new URLSearchParams({ action, file, range: request.headers.range ?? "" }).toString();
    const note = (hasFailed: boolean): void => {
      this.#isFailing = hasFailed;
      this.#failed.delete(address);
      if (hasFailed) this.#failed.add(address);
    };
    try {
      const path = `/v1/node/${nodeId}/backup-repository?${query}`;
      const headers = { ...extra.headers, [REPOSITORY_HEADERS.grant]: grant };
      const body = await pool.streamFrom({
        ...extra,
        method: "PUT",
        address,
        path,
        headers,
        signal,
        timeoutMs: IDLE_TIMEOUT_MS,
      });
      note(false);
      return body;
    } catch (error) {
      if (!signal.aborted) note(finalStatusOf(error) === undefined);
      throw error;
    }
  }
}
