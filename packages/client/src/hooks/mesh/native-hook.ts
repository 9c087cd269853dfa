import type { IncomingMessage } from "node:http";
import * as path from "node:path";

import { CONSUL_AGENT_PREFIX } from "@steppe/api";

import { type ApiSocketOptions, openApiSocket } from "../../servers/api-socket.js";
import type { TaskContext, TaskHook } from "../hook.js";
import type { NodeContext } from "../node-context.js";

const SOCKET = "consul.sock";

/**
 * Lets a native service get its certificate and authorize callers. Its workload identity is its token. In a network
 * of its own it cannot reach the node's loopback address, so it gets Consul's API on a socket.
 */
export class NativeHook implements TaskHook {
  readonly name = "mesh";
  readonly needsCredentials = true;
  readonly needsDirectory: boolean;
  readonly #node: NodeContext;
  readonly #context: TaskContext;
  readonly #awaitSidecars: () => Promise<void>;
  #close: (() => void) | undefined;

  constructor(node: NodeContext, context: TaskContext, awaitSidecars: () => Promise<void>) {
    this.#node = node;
    this.#context = context;
    this.#awaitSidecars = awaitSidecars;
    this.needsDirectory = !["", "host"].includes(context.group.Networks?.[0]?.Mode ?? "");
  }

  /** The task's own `env` block takes precedence. */
  get variables(): Record<string, string> {
    const { isolated, directories, credentials, task } = this.#context;
    const socket = path.join(isolated ? "/secrets" : directories.secrets, SOCKET);
    const all = this.needsDirectory
      ? { CONSUL_HTTP_ADDR: `unix://${socket}`, CONSUL_HTTP_SSL: "false" }
      : { CONSUL_HTTP_TOKEN: credentials.token };
    return Object.fromEntries(Object.entries(all).filter(([name, value]) => value && task.Env?.[name] === undefined));
  }

  async ensure(): Promise<void> {
    const { pool, tls } = this.#node;
    const options: ApiSocketOptions = { pool, tls, route: (request) => this.#route(request) };
    if (this.needsDirectory) this.#close ??= await openApiSocket(this.#context.directories.secrets, SOCKET, options);
    await this.#awaitSidecars();
  }

  stop(): void {
    this.#close?.();
    this.#close = undefined;
  }

  #route({ url = "", headers }: IncomingMessage): ReturnType<ApiSocketOptions["route"]> {
    if (!url.startsWith("/v1/")) return "the socket serves only Consul's API, below /v1/";
    const { token } = this.#context.credentials;
    const hasOwn = headers.authorization ?? headers["x-consul-token"] ?? /[?&]token=/.test(url);
    return { path: CONSUL_AGENT_PREFIX + url, headers: hasOwn || token === "" ? {} : { "x-consul-token": token } };
  }
}
