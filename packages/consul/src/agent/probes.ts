import { execFile } from "node:child_process";

import { type ProbeFinding, probeGrpc, probeHttp, probeHttp2, probeTcp, probeUdp } from "@steppe/probes";
import { DELAY_MAX_MS, errorMessage } from "@steppe/shared";
import { type CatalogCheck, CheckStatus } from "@steppe/structs";

import type { CheckDefinition } from "./check-definition.js";

export interface ProbeResult {
  readonly status: string;
  readonly output: string;
}

/** Runs one probe of a check, within the check's timeout. A failure either rejects or resolves with `critical`. */
export function probe(definition: CheckDefinition, signal: AbortSignal): Promise<ProbeResult> {
  const { http: target, grpc, http2, osService, args = [], dockerContainerID } = definition;
  const timeoutMs = Math.min(DELAY_MAX_MS, Math.ceil(definition.timeoutMs ?? 10_000));
  const { tcp, tcpTls, udp, outputBytesMax } = definition;
  if (target !== undefined) return probeHttpCheck(target, timeoutMs, outputBytesMax, signal);
  if (tcp !== undefined)
    return probeSocket("TCP", tcp, (host, port) => probeTcp(host, port, timeoutMs, signal, tcpTls));
  if (udp !== undefined) return probeSocket("UDP", udp, (host, port) => probeUdp(host, port, timeoutMs, signal));
  if (grpc !== undefined) return probeGrpcCheck(grpc, timeoutMs);
  if (http2 !== undefined) return probePing(http2, timeoutMs, signal);
  if (osService !== undefined) return probeUnit(osService, timeoutMs, signal);
  const command = dockerContainerID === undefined ? args : ["docker", "exec", dockerContainerID, ...args];
  return probeScript(command, timeoutMs, outputBytesMax, signal);
}

const STATUS = { passing: CheckStatus.passing, warning: CheckStatus.warning, critical: CheckStatus.critical };
const passing = (output: string): ProbeResult => ({ status: CheckStatus.passing, output });
const warning = (output: string): ProbeResult => ({ status: CheckStatus.warning, output });
const critical = (output: string): ProbeResult => ({ status: CheckStatus.critical, output });

/** The result of an alias check: the worst status among the checks of the node and, if one is named, of the service. */
export function aliasResult(checks: readonly Pick<CatalogCheck, "ServiceID" | "Status" | "Type">[], service: string) {
  const relevant = checks.filter(
    ({ ServiceID, Type }) => (ServiceID === "" || ServiceID === service) && Type !== "alias",
  );
  const worst = [CheckStatus.critical, CheckStatus.warning].find((status) =>
    relevant.some((check) => check.Status === status),
  );
  return worst === undefined ? passing("All checks passing.") : { status: worst, output: `Aliased check is ${worst}` };
}

const REDIRECTS_MAX = 10;

async function probeHttpCheck(
  target: NonNullable<CheckDefinition["http"]>,
  timeoutMs: number,
  outputBytesMax: number,
  signal: AbortSignal,
): Promise<ProbeResult> {
  const { url, method, header, body, tlsSkipVerify, tlsServerName, disableRedirects = false } = target;
  const redirectsMax = disableRedirects ? 0 : REDIRECTS_MAX;
  const request = { url, method, headers: header, body, tlsSkipVerify, tlsServerName, outputBytesMax, redirectsMax };
  const { reached, status, code, message, detail } = await probeHttp(request, timeoutMs, signal);
  const output = reached ? `${code} ${message} Output: ${detail}` : detail;
  return { status: STATUS[status], output: `HTTP ${method} ${url}: ${output}` };
}

async function probeSocket(
  protocol: "TCP" | "UDP",
  address: string,
  connect: (host: string, port: number) => Promise<ProbeFinding>,
): Promise<ProbeResult> {
  const colon = address.lastIndexOf(":");
  const host = address.slice(0, colon).replace(/^\[|\]$/g, "");
  const { status, detail } = await connect(host, Number(address.slice(colon + 1)));
  return { status: STATUS[status], output: `${protocol} connect ${address}: ${detail || "Success"}` };
}

/** `host:port[/service]`. */
async function probeGrpcCheck(target: NonNullable<CheckDefinition["grpc"]>, timeoutMs: number): Promise<ProbeResult> {
  const { address } = target;
  const slash = address.indexOf("/");
  const [authority, service] = slash < 0 ? [address, ""] : [address.slice(0, slash), address.slice(slash + 1)];
  const { status, detail } = await probeGrpc({ ...target, address: authority, service }, timeoutMs);
  return { status: STATUS[status], output: `gRPC check ${address}: ${detail || "success"}` };
}

async function probePing(
  target: NonNullable<CheckDefinition["http2"]>,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<ProbeResult> {
  const { status, detail } = await probeHttp2(target, timeoutMs, signal);
  return { status: STATUS[status], output: `HTTP2 ping ${target.address}: ${detail || "success"}` };
}

/** The transitional states of a systemd unit. They are reported as a warning. */
const TRANSITIONAL_STATES: ReadonlySet<string> = new Set(["activating", "deactivating", "reloading", "refreshing"]);

/** Checks a systemd unit with `systemctl is-active`. */
function probeUnit(unit: string, timeoutMs: number, signal: AbortSignal): Promise<ProbeResult> {
  return new Promise((resolve) => {
    execFile(
      "systemctl",
      ["is-active", "--", unit],
      { timeout: timeoutMs, signal, env: process.env },
      (error, stdout) => {
        const state = stdout.trim();
        const output = `systemd unit ${unit}: ${state || errorMessage(error)}`;
        if (state === "active") resolve(passing(output));
        else resolve(TRANSITIONAL_STATES.has(state) ? warning(output) : critical(output));
      },
    );
  });
}

/** Exit code 0 passes, 1 warns, any other is critical. */
function probeScript(
  args: readonly string[],
  timeoutMs: number,
  outputBytesMax: number,
  signal: AbortSignal,
): Promise<ProbeResult> {
  const [program = "", ...rest] = args;
  return new Promise((resolve) => {
    const options = { timeout: timeoutMs, maxBuffer: Math.max(outputBytesMax, 1024 * 1024), signal };
    execFile(program, rest, options, (error, stdout, stderr) => {
      const output = (stdout + stderr).slice(0, outputBytesMax);
      if (error === null) resolve(passing(output));
      else if (error.killed === true) resolve(critical(`Timed out (${timeoutMs}ms) running check`));
      else resolve(error.code === 1 ? warning(output) : critical(output || errorMessage(error)));
    });
  });
}
