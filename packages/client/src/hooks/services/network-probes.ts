import { type ProbeFinding, probeGrpc, probeHttp, probeTcp, unreachable } from "@steppe/probes";
import { errorMessage } from "@steppe/shared";
import { type Destination, type DestinationRule, permittedAddresses } from "@steppe/shared/destinations";
import type { ServiceCheck } from "@steppe/structs";

import { httpProbeResult, type ProbeResult, probeResult } from "./check-probes.js";

/** As in Nomad and Consul. A check of `/` often leads to a login page. */
const REDIRECTS_MAX = 10;

interface Target extends Destination {
  readonly rule: DestinationRule | undefined;
}

/** Runs an HTTP, TCP or gRPC check from the node's network. */
export async function probeNetwork(
  check: ServiceCheck,
  target: Target,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<ProbeResult> {
  const tls = { tlsServerName: check.TLSServerName, tlsSkipVerify: check.TLSSkipVerify };
  const authority = authorityOf(target.host, target.port);
  switch (check.Type) {
    case "http": {
      const probe = {
        ...tls,
        url: `${check.Protocol || "http"}://${authority}${check.Path.startsWith("/") ? "" : "/"}${check.Path}`,
        method: check.Method || "GET",
        headers: check.Header ?? {},
        body: check.Body,
        redirectsMax: REDIRECTS_MAX,
        destinationRule: target.rule,
      };
      return httpProbeResult(probe, await probeHttp(probe, timeoutMs, signal));
    }
    case "tcp":
      return probeResult("tcp", await probePermitted(target, (host) => probeTcp(host, target.port, timeoutMs, signal)));
    case "grpc": {
      const call = { ...tls, service: check.GRPCService, tls: check.GRPCUseTLS };
      const probe = (host: string): Promise<ProbeFinding> => {
        const byName = host !== target.host && { authority, tlsServerName: check.TLSServerName || target.host };
        return probeGrpc({ ...call, address: authorityOf(host, target.port), ...byName }, timeoutMs);
      };
      return probeResult("grpc", await probePermitted(target, probe));
    }
    default:
      return { status: "critical", output: `nomad: no check of type ${check.Type}`, code: 0 };
  }
}

const authorityOf = (host: string, port: number): string => `${host.includes(":") ? `[${host}]` : host}:${port}`;

/** Probes the permitted addresses of the target in turn, until one responds. */
async function probePermitted(target: Target, probe: (host: string) => Promise<ProbeFinding>): Promise<ProbeFinding> {
  if (target.rule === undefined) return await probe(target.host);
  try {
    const [first, ...others] = await permittedAddresses(target, target.rule);
    let finding = await probe(first.address);
    for (const { address } of others) if (!finding.reached) finding = await probe(address);
    return finding;
  } catch (error) {
    return unreachable(errorMessage(error));
  }
}
