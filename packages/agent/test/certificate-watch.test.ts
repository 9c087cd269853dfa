import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, expect, test } from "@jest/globals";
import { AgentTls } from "@steppe/peers";
import { type Clock, systemClock } from "@steppe/shared";

import { createAuthority, issueCertificate } from "../../cli/src/certificates.js";
import { watchCertificate } from "../src/apis/listener.js";

const DAY_MS = 86_400_000;
const directory = mkdtempSync(join(tmpdir(), "steppe-certificate-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

function save(name: string, text: string): string {
  const path = join(directory, name);
  writeFileSync(path, text);
  return path;
}

test("a certificate that ends soon is warned of every day, until there is a new one", async () => {
  const subject = { CN: "test" };
  const authority = await createAuthority({ subject, days: 1000, permittedDomains: [] });
  const names = { dnsNames: ["localhost"], ipAddresses: [], usages: ["server" as const] };
  const issue = (days: number) => issueCertificate(authority, { subject, days, ...names });
  const first = await issue(100);
  const settings = {
    ...{ http: true, rpc: false, verifyServerHostname: false, verifyHttpsClient: false, rpcUpgradeMode: false },
    ...{ minVersion: "TLSv1.2" as const, ciphers: "", caFile: save("ca.pem", authority.certificate) },
    ...{ certFile: save("cert.pem", first.certificate), keyFile: save("key.pem", first.key) },
  };
  let days = 0;
  const nowMs = (): number => systemClock.nowMs() + days * DAY_MS;
  const timeouts = { httpsMs: 0, rpcMs: 0 };
  const tls = new AgentTls({ settings, timeouts, rpcPort: 0, serverOf: undefined, nowMs });
  let look = (): void => undefined;
  const every: Clock["every"] = (_, fn) => {
    look = fn;
    return { clear: () => undefined };
  };
  const warnings: string[] = [];
  const logger = { warn: (text: string) => warnings.push(text) } as never;
  watchCertificate(tls, { ...systemClock, every }, logger);
  const warnedOn = (day: number): boolean => {
    days = day;
    look();
    return warnings.splice(0).length > 0;
  };
  expect([0, 88, 92, 93].map(warnedOn)).toEqual([false, false, true, true]);
  const renewed = await issue(300);
  save("cert.pem", renewed.certificate);
  save("key.pem", renewed.key);
  tls.reload(settings);
  expect(warnedOn(94)).toBe(false);
});
