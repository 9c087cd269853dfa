import * as path from "node:path";

import type * as Grpc from "@grpc/grpc-js";
import { descriptorPath, openDirectory } from "@steppe/linux";
import { errorMessage, Redactor } from "@steppe/shared";
import type { CSIVolumeCapabilityMessage } from "@steppe/structs";
import type { Root } from "protobufjs";

import { type Calls, MESSAGES, type Method, SERVICES } from "./protocol.js";

export const SOCKET_NAME = "csi.sock";
/** A plugin's message ends up in task events, and so in the replicated state. */
const REASON_LENGTH_MAX = 1000;

/** A call that has failed. `status` is the name of a gRPC status. A plugin that cannot be reached is `UNAVAILABLE`. */
export class PluginError extends Error {
  readonly status: string;
  readonly reason: string;

  constructor(status: string, reason: string, method?: Method) {
    super(method ? `${method} failed: ${reason} (${status})` : reason);
    this.status = status;
    this.reason = reason;
  }
}

export const hasStatus = (error: unknown, ...statuses: readonly string[]): boolean =>
  error instanceof PluginError && statuses.includes(error.status);

let libraries: Promise<{ grpc: typeof Grpc; messages: Root }> | undefined;

/** Loaded on first use, because most nodes have no plugin. */
async function loadLibraries(): Promise<{ grpc: typeof Grpc; messages: Root }> {
  const [grpc, { default: protobuf }] = await Promise.all([import("@grpc/grpc-js"), import("protobufjs")]);
  return { grpc, messages: protobuf.parse(MESSAGES, { keepCase: true }).root };
}

export interface CallOptions {
  /** The directory in which the plugin has its socket. */
  readonly directory: string;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/**
 * Makes one call on a connection of its own. Calls are rare, and a connection that is kept would wait out gRPC's
 * back-off after a restart of the plugin. @throws `PluginError`, whose message has none of the request's secrets
 */
export async function callPlugin<M extends Method>(
  method: M,
  request: Calls[M]["request"],
  { directory, timeoutMs, signal }: CallOptions,
): Promise<Calls[M]["response"]> {
  const { grpc, messages } = await (libraries ??= loadLibraries());
  const [input, output] = [messages.lookupType(`${method}Request`), messages.lookupType(`${method}Response`)];
  const bytes = Buffer.from(input.encode(input.fromObject(request)).finish());
  const handle = await openDirectory(directory).catch((error: unknown) => {
    throw new PluginError("UNAVAILABLE", errorMessage(error), method);
  });
  // A socket's path may have only 107 bytes, which a data directory can exceed.
  const socket = path.join(process.platform === "linux" ? descriptorPath(handle) : directory, SOCKET_NAME);
  const client = new grpc.Client(`unix:${socket}`, grpc.credentials.createInsecure(), {
    // The next call may get the same descriptor, and so the same address, for another plugin.
    "grpc.use_local_subchannel_pool": 1,
    "grpc.enable_http_proxy": 0,
    "grpc.enable_channelz": 0,
    "grpc.default_authority": "localhost",
  });
  let cancel = (): void => undefined;
  try {
    // The status tells a server to repeat the call with the next agent.
    if (signal.aborted) throw new PluginError("CANCELLED", "the call was cancelled before it began", method);
    return await new Promise((resolve, reject) => {
      const call = client.makeUnaryRequest(
        `/csi.v1.${SERVICES[method]}/${method}`,
        (encoded: Buffer) => encoded,
        (encoded) => output.toObject(output.decode(encoded), { longs: Number, enums: String }),
        bytes,
        { deadline: Date.now() + timeoutMs },
        (error, response) => {
          if (!error) return resolve(response as Calls[M]["response"]);
          reject(new PluginError(grpc.status[error.code] ?? "UNKNOWN", describe(error.details, request), method));
        },
      );
      cancel = () => call.cancel();
      signal.addEventListener("abort", cancel);
    });
  } finally {
    signal.removeEventListener("abort", cancel);
    client.close();
    await handle.close();
  }
}

interface SecretFields {
  readonly secrets?: Readonly<Record<string, string>>;
  readonly volume_capability?: CSIVolumeCapabilityMessage;
  readonly volume_capabilities?: readonly CSIVolumeCapabilityMessage[];
}

/** Plugins often quote the command line of `mount`, whose options can have a password. */
function describe(details: string, request: object): string {
  if (details.startsWith("No connection established")) return `nothing listens on the plugin's ${SOCKET_NAME}`;
  const { secrets, volume_capability: capability, volume_capabilities: capabilities = [] } = request as SecretFields;
  const flags = [capability, ...capabilities].flatMap((each) => each?.mount?.mount_flags ?? []);
  const redactor = new Redactor();
  redactor.add(secrets);
  redactor.add(flags.flatMap((flag) => flag.split(",")).map((option) => /=(.*)/s.exec(option)?.[1]));
  return redactor.redact(details).slice(0, REASON_LENGTH_MAX);
}
