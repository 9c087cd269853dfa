import { respondedFinding, type ProbeFinding, unreachable } from "./finding.js";
import type { TlsProbe } from "./tls.js";

export interface GrpcProbe extends TlsProbe {
  /** `host:port`. */
  readonly address: string;
  /** Empty for the server as a whole. */
  readonly service: string;
  /** The `:authority` of the call, if `address` has been resolved from a name. */
  readonly authority?: string;
  readonly tls: boolean;
}

/** Calls gRPC's standard health service (grpc/doc/health-checking.md): `Check({service}) -> {status}`. */
export async function probeGrpc(probe: GrpcProbe, timeoutMs: number): Promise<ProbeFinding> {
  // Loaded on first use, because few nodes have a gRPC check.
  const grpc = await import("@grpc/grpc-js");
  const { tlsServerName = "" } = probe;
  const credentials = probe.tls
    ? grpc.credentials.createSsl(null, null, null, { rejectUnauthorized: probe.tlsSkipVerify !== true })
    : grpc.credentials.createInsecure();
  const options = {
    ...(tlsServerName !== "" && { "grpc.ssl_target_name_override": tlsServerName }),
    ...(probe.authority !== undefined && { "grpc.default_authority": probe.authority }),
  };
  const client = new grpc.Client(probe.address, credentials, options);
  try {
    return await new Promise((resolve) => {
      client.makeUnaryRequest(
        "/grpc.health.v1.Health/Check",
        encodeService,
        decodeStatus,
        probe.service,
        { deadline: Date.now() + timeoutMs },
        (error, status) => {
          if (error) resolve(unreachable(error.message));
          else if (status === SERVING) resolve(respondedFinding("passing"));
          else resolve(respondedFinding("critical", `the service answers status ${status}`));
        },
      );
    });
  } finally {
    client.close();
  }
}

const SERVING = 1;

/** Encodes the request as protobuf. Field 1 is a string: tag, length as a varint, bytes. */
function encodeService(service: string): Buffer {
  const bytes = Buffer.from(service);
  if (bytes.length === 0) return Buffer.alloc(0);
  const length: number[] = [];
  for (let rest = bytes.length; ; rest >>>= 7) {
    length.push(rest > 0x7f ? (rest & 0x7f) | 0x80 : rest);
    if (rest <= 0x7f) break;
  }
  return Buffer.concat([Buffer.from([0x0a, ...length]), bytes]);
}

/** Decodes the protobuf response. Field 1 is a small enum, and is omitted if it is 0. */
function decodeStatus(bytes: Buffer): number {
  return bytes[0] === 0x08 ? (bytes[1] ?? 0) : 0;
}
