// `node https-caller.mjs DOMAIN ROOTS LOG ADDRESS...`, on the desk: calls the domain at each address again and again,
// and verifies its certificate. Each call appends a line of JSON to the log.
import { once } from "node:events";
import { appendFileSync, readFileSync } from "node:fs";
import { Agent, get } from "node:https";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

const PAUSE_MS = 200;
const TIMEOUT_MS = 20_000;
/** A call that reads the database starts two processes, so most calls read a file. */
const CALLS_PER_QUERY = 10;

const [domain, rootsFile, log, ...addresses] = process.argv.slice(2);

async function call(address, path, agent) {
  const target = { host: address, path, servername: domain, headers: { host: domain }, ca: readFileSync(rootsFile) };
  const request = get({ ...target, agent, signal: AbortSignal.timeout(TIMEOUT_MS) });
  // An error after the response has begun also ends the body, and is thrown from there.
  request.on("error", () => undefined);
  const [response] = await once(request, "response");
  const serial = response.socket.getPeerCertificate().serialNumber;
  const body = (await text(response)).trim();
  if (response.statusCode !== 200) throw new Error(`${response.statusCode} ${body}`);
  return { body, serial };
}

async function keepCalling(address) {
  // Each call has a new connection and a whole handshake, so it sees the certificate that is served now.
  const agent = new Agent({ keepAlive: false, maxCachedSessions: 0 });
  for (let count = 1; ; count++) {
    const path = count % CALLS_PER_QUERY === 0 ? "/cgi-bin/migrations" : "/";
    const startedMs = Date.now();
    const outcome = await call(address, path, agent).catch((error) => ({ error: String(error) }));
    appendFileSync(log, `${JSON.stringify({ address, path, startedMs, endedMs: Date.now(), ...outcome })}\n`);
    await sleep(PAUSE_MS);
  }
}

await Promise.all(addresses.map(keepCalling));
