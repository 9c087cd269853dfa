import { mkdirSync } from "node:fs";

import { Server, ServerCredentials, type UntypedHandleCall } from "@grpc/grpc-js";
import protobuf from "protobufjs";

import { MESSAGES, type Method, SERVICES } from "../../../src/hooks/csi/protocol.js";

const messages = protobuf.parse(MESSAGES, { keepCase: true }).root;

type Request = Record<string, unknown> & { target_path: string };
type Handler = (request: Request) => object | undefined | Promise<object | undefined>;

/**
 * A plugin in this process that mounts nothing, so that it needs no root. test/release/csi has tests with a driver
 * that does not share our definitions of the messages.
 */
export class ScriptedPlugin {
  /** The calls that concern a volume, as they begin. */
  readonly calls: string[] = [];
  /** A handler fails its call by throwing an error with a gRPC `code`. */
  readonly handlers: Partial<Record<Method, Handler>> = {
    GetPluginInfo: () => ({ name: "scripted", vendor_version: "1" }),
    GetPluginCapabilities: () => ({ capabilities: [{ service: { type: "CONTROLLER_SERVICE" } }] }),
    ControllerGetCapabilities: () => ({ capabilities: [{ rpc: { type: "EXPAND_VOLUME" } }, { rpc: { type: 99 } }] }),
    NodeGetInfo: () => ({ node_id: "here", max_volumes_per_node: 2, accessible_topology: { segments: { zone: "a" } } }),
    NodePublishVolume: ({ target_path }) => void mkdirSync(target_path, { recursive: true }),
  };
  readonly #server = new Server();

  async listen(socket: string): Promise<void> {
    for (const [method, service] of Object.entries(SERVICES) as [Method, string][]) {
      const [input, output] = [messages.lookupType(`${method}Request`), messages.lookupType(`${method}Response`)];
      const handle = (
        { request }: { request: Request },
        respond: (error: unknown, response?: object) => void,
      ): void => {
        if ("volume_id" in request) this.calls.push(method);
        Promise.resolve()
          .then(() => this.handlers[method]?.(request))
          .then((response) => respond(null, response ?? {}), respond);
      };
      this.#server.register(
        `/csi.v1.${service}/${method}`,
        handle as UntypedHandleCall,
        (response: object) => Buffer.from(output.encode(output.fromObject(response)).finish()),
        (bytes) => input.toObject(input.decode(bytes)),
        "unary",
      );
    }
    await new Promise((resolve, reject) =>
      this.#server.bindAsync(`unix:${socket}`, ServerCredentials.createInsecure(), (error) =>
        error ? reject(error) : resolve(undefined),
      ),
    );
  }

  close(): void {
    this.#server.forceShutdown();
  }
}
