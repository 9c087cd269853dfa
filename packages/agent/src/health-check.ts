import { readFileSync } from "node:fs";
import { isIPv6 } from "node:net";

import { endpoints, sendLimitedRequest } from "@steppe/api";
import { errorMessage } from "@steppe/shared";
import { readPem } from "@steppe/shared/pem";

import { type Configuration, EVERY_ADDRESS } from "./configuration/index.js";

const LIMITS = { timeoutMs: 4000, bytesMax: 64 * 1024 };

/** Checks the health of the agent that runs with this configuration. Returns the problem, if there is one. */
export async function checkAgentHealth({ bind, tls }: Configuration): Promise<string | undefined> {
  const host = EVERY_ADDRESS.has(bind.http.host) ? "127.0.0.1" : bind.http.host;
  const origin = `${tls?.http === true ? "https" : "http"}://${isIPv6(host) ? `[${host}]` : host}:${bind.http.port}`;
  // The server is the agent itself, so its certificate is not verified. The same one serves as the client certificate.
  const certificate =
    tls?.http === true && tls.managed !== true
      ? {
          cert: readPem(readFileSync(tls.certFile), "certificate", tls.certFile),
          key: readPem(readFileSync(tls.keyFile), "key", tls.keyFile),
        }
      : {};
  try {
    const url = new URL(endpoints.getAgentHealth.path, origin);
    const request = { ...LIMITS, direct: true, tls: { ...certificate, rejectUnauthorized: false } };
    const { status, body } = await sendLimitedRequest(url, request);
    body.destroy();
    return status === 200 ? undefined : `the agent says that it is not healthy (status ${status})`;
  } catch (error) {
    return `the agent does not answer: ${errorMessage(error)}`;
  }
}
