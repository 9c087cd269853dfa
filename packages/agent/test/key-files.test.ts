import { createPrivateKey, X509Certificate } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { AgentTls } from "@steppe/peers";
import { systemClock } from "@steppe/shared";

import { createAuthority, issueCertificate } from "../../cli/src/certificates.js";
import type { Configuration } from "../src/configuration/index.js";
import { checkAgentHealth } from "../src/health-check.js";

const directory = mkdtempSync(join(tmpdir(), "steppe-key-files-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

let good: Record<"ca" | "cert" | "key", string>;
beforeAll(async () => {
  const subject = { CN: "test" };
  const authority = await createAuthority({ subject, days: 10, permittedDomains: [] });
  const names = { dnsNames: ["localhost"], ipAddresses: [], usages: ["server" as const] };
  const { certificate, key } = await issueCertificate(authority, { subject, days: 10, ...names });
  good = { ca: authority.certificate, cert: certificate, key };
});

/** What an agent says of its key material when these files are not the good ones. */
function complaint(files: Partial<Record<"ca" | "cert" | "key", string | Buffer>>): string {
  const path = (name: "ca" | "cert" | "key"): string => {
    const file = join(directory, `${name}.pem`);
    writeFileSync(file, files[name] ?? good[name]);
    return file;
  };
  const settings = {
    ...{ http: true, rpc: false, verifyServerHostname: false, verifyHttpsClient: false, rpcUpgradeMode: false },
    ...{
      minVersion: "TLSv1.2" as const,
      ciphers: "",
      caFile: path("ca"),
      certFile: path("cert"),
      keyFile: path("key"),
    },
  };
  const timeouts = { httpsMs: 0, rpcMs: 0 };
  try {
    new AgentTls({ settings, timeouts, rpcPort: 0, serverOf: undefined, nowMs: () => systemClock.nowMs() });
    return "";
  } catch (error) {
    return (error as Error).message.replaceAll(`${directory}/`, "");
  }
}

test("files as Windows saves them are read", () => {
  const windows = (text: string): Buffer => Buffer.from(`\uFEFF${text.replaceAll("\n", "\r\n")}`, "utf16le");
  expect(complaint({ ca: windows(good.ca), cert: windows(good.cert), key: windows(good.key) })).toBe("");
});

test("the health check reads them, too", async () => {
  const server = createServer({ cert: good.cert, key: good.key }, (_request, response) => response.end("{}"));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  try {
    const [certFile, keyFile] = (["cert", "key"] as const).map((name) => {
      const file = join(directory, `${name}-utf16.pem`);
      writeFileSync(file, `\uFEFF${good[name]}`, "utf16le");
      return file;
    });
    const { port } = server.address() as AddressInfo;
    const configuration = { bind: { http: { host: "127.0.0.1", port } }, tls: { http: true, certFile, keyFile } };
    expect(await checkAgentHealth(configuration as unknown as Configuration)).toBeUndefined();
  } finally {
    server.close();
  }
});

test("what is wrong with key material names the file and the cause", () => {
  expect(complaint({ cert: good.key, key: good.cert })).toBe("cert.pem holds private key, and no certificate");
  expect(complaint({ ca: new X509Certificate(good.ca).raw })).toContain("ca.pem is in DER: `openssl x509 -inform der");
  const der = createPrivateKey(good.key).export({ type: "pkcs8", format: "der" });
  expect(complaint({ key: der })).toContain("key.pem is in DER: `openssl pkey -inform der");
  expect(complaint({ cert: good.ca + good.cert })).toContain("the private key does not match the certificate");
});
