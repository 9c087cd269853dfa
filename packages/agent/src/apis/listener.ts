import { validateHeaderName, validateHeaderValue } from "node:http";

import { AgentTls } from "@steppe/peers";
import { HttpLimiter } from "@steppe/pipeline";
import { type Clock, defineErrors, errorMessage, type Timer } from "@steppe/shared";
import type { Logger } from "winston";

import type { Configuration } from "../configuration/index.js";
import type { AgentParts } from "../parts.js";

const errors = defineErrors({
  responseHeader: { message: "http_api_response_headers has a header that HTTP cannot carry, {name}: {reason}" },
});

/** The agent's certificates, read; undefined where nothing is encrypted. @throws where a file is missing or not usable */
export function openTls({ tls, limits, bind, server, region }: Configuration, clock: Clock): AgentTls | undefined {
  if (tls === undefined) return undefined;
  return new AgentTls({
    settings: tls,
    timeouts: { httpsMs: limits.httpsHandshakeTimeoutMs, rpcMs: limits.rpcHandshakeTimeoutMs },
    rpcPort: bind.rpc.port,
    serverOf: server === undefined ? undefined : region,
    nowMs: () => clock.nowMs(),
  });
}

const DAY_MS = 86_400_000;

/** Warns every day of a certificate that ends soon: the day after, nobody talks to this agent any more. */
export function watchCertificate(
  tls: Pick<AgentTls, "renewalDue" | "validUntil">,
  clock: Clock,
  logger: Pick<Logger, "warn">,
): Timer {
  const look = (): void => {
    if (!tls.renewalDue) return;
    logger.warn(`The certificate ends at ${tls.validUntil}: put a new one in its place, then send this process SIGHUP`);
  };
  look();
  return clock.every(DAY_MS, look, true);
}

/**
 * How the HTTP APIs of this agent listen. One limiter for all: a client has its share of the agent, not of each port.
 * @throws for a header that cannot be sent
 */
export function makeListener(
  { limits, settings }: Configuration,
  clock: Clock,
  tls: AgentTls | undefined,
): AgentParts["listener"] {
  const headers = settings.http_api_response_headers;
  for (const [name, value] of Object.entries(headers)) {
    try {
      validateHeaderName(name);
      validateHeaderValue(name, value);
    } catch (error) {
      throw errors.responseHeader({ name, reason: errorMessage(error) }, error);
    }
  }
  return {
    tls: tls?.httpsServer(),
    limiter: new HttpLimiter(limits, clock),
    bodyBytesMax: limits.bodyBytesMax,
    headers,
  };
}
