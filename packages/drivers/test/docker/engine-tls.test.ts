import { readFile, writeFile } from "node:fs/promises";
import * as https from "node:https";
import type { AddressInfo } from "node:net";
import * as path from "node:path";

import { afterAll, afterEach, beforeAll, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";

import { createAuthority, issueCertificate } from "../../../cli/src/certificates.js";
import type { DriverSettings } from "../../src/config/driver-settings.js";
import { createDockerDriver } from "../../src/docker/index.js";
import { quietLogger, removeTemporaryDirectories, temporaryDirectory } from "../fixtures.js";

/** As dockerd's with `--tlsverify`: whoever has no certificate of its authority gets no answer. */
let server: https.Server;
let endpoint: string;
let directory: string;
const environment = { ...process.env };

beforeAll(async () => {
  directory = await temporaryDirectory();
  const authority = await createAuthority({ subject: { CN: "CA" }, days: 1, permittedDomains: [] });
  const request = { subject: { CN: "x" }, days: 1, dnsNames: [], ipAddresses: ["127.0.0.1"] };
  const own = await issueCertificate(authority, { ...request, usages: ["server"] });
  const client = await issueCertificate(authority, { ...request, usages: ["client"] });
  const files = { "ca.pem": authority.certificate, "cert.pem": client.certificate, "key.pem": client.key };
  for (const [name, content] of Object.entries(files)) await writeFile(path.join(directory, name), content);
  const options = { ca: authority.certificate, cert: own.certificate, key: own.key, requestCert: true };
  server = https.createServer(options, (_request, response) => response.end('{"Version": "20.10.24"}'));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  endpoint = `tcp://127.0.0.1:${(server.address() as AddressInfo).port}`;
});
afterEach(() => void (process.env = { ...environment }));
afterAll(async () => {
  server.close();
  await removeTemporaryDirectories();
});

async function healthOf(config: DriverSettings): Promise<string> {
  const driver = createDockerDriver({ config, owner: "x", clock: systemClock, logger: quietLogger });
  return (await driver.fingerprint()).description;
}

test("the environment says how both sides prove themselves, as Docker's client reads it", async () => {
  process.env["DOCKER_HOST"] = endpoint;
  expect(await healthOf({})).toContain("No container engine answers");
  Object.assign(process.env, { DOCKER_TLS_VERIFY: "1", DOCKER_CERT_PATH: directory });
  expect(await healthOf({})).toBe("Healthy");
});

test("so does the plugin's configuration", async () => {
  const file = (name: string): string => path.join(directory, name);
  const configOf = (tls: object): DriverSettings => ({ plugin: { docker: { config: { endpoint, tls } } } });
  const own = { cert: file("cert.pem"), key: file("key.pem") };
  expect(await healthOf(configOf([{ ca: file("ca.pem"), ...own }]))).toBe("Healthy");
  expect(await healthOf(configOf([own]))).toContain("certificate");
});

test("its files are read as Windows saves them", async () => {
  const saved = await temporaryDirectory();
  for (const name of ["ca.pem", "cert.pem", "key.pem"])
    await writeFile(path.join(saved, name), `\uFEFF${await readFile(path.join(directory, name), "utf8")}`, "utf16le");
  Object.assign(process.env, { DOCKER_HOST: endpoint, DOCKER_TLS_VERIFY: "1", DOCKER_CERT_PATH: saved });
  expect(await healthOf({})).toBe("Healthy");
});
