import { createServer as createPlain, type ServerResponse } from "node:http";
import { createServer as createSecure } from "node:https";
import type { AddressInfo, Server } from "node:net";

import { afterEach, expect, test } from "@jest/globals";

import { createAuthority, issueCertificate } from "../src/certificates.js";
import { parseFlags } from "../src/flags.js";
import { allocationCommands } from "../src/commands/allocations.js";
import { until } from "../../../test/support/until.js";
import { call } from "./transcript.js";

const servers: Server[] = [];

afterEach(() => {
  for (const server of servers.splice(0)) server.close();
});

async function listening(server: Server): Promise<number> {
  servers.push(server.listen(0, "127.0.0.1"));
  await new Promise((resolve) => server.once("listening", resolve));
  return (server.address() as AddressInfo).port;
}

const complaint = async (address: string, ...more: string[]): Promise<string> =>
  (await call(["node", "status", "-address", address, ...more], 80)).err;

async function secureServer(dnsName: string): Promise<number> {
  const subject = { CN: "test" };
  const authority = await createAuthority({ subject, days: 1, permittedDomains: [] });
  const names = { dnsNames: [dnsName], ipAddresses: [] };
  const { certificate, key } = await issueCertificate(authority, { subject, days: 1, ...names, usages: ["server"] });
  const chain = `${certificate}\n${authority.certificate}`;
  return listening(createSecure({ cert: chain, key }, (_request, response) => response.end("[]")));
}

test("what is wrong between http, https and certificates is told with what to do", async () => {
  const secure = await secureServer("localhost");
  expect(await complaint(`https://127.0.0.1:${secure}`)).toMatch(/certificate.* \(set -ca-cert or NOMAD_CACERT/);
  expect(await complaint(`http://127.0.0.1:${secure}`)).toContain("use https://");
  const plain = await listening(createPlain());
  expect(await complaint(`https://127.0.0.1:${plain}`)).toContain("use http://");
  expect(await complaint("http://127.0.0.1:1")).toContain("check that an agent runs there");
});

test("who is refused without a token is told how to give one", async () => {
  const port = await listening(createPlain((_request, response) => response.writeHead(403).end("Permission denied")));
  const address = `http://127.0.0.1:${port}`;
  expect(await complaint(address)).toBe(
    "steppe: Permission denied: set -token or NOMAD_TOKEN to a token's secret ID (status 403)\n",
  );
  expect(await complaint(address, "-token", "x")).toMatch(/^steppe: Permission denied: the cluster has no such token/);
});

test("operator api sends the headers of -H", async () => {
  const port = await listening(createPlain(({ headers }, response) => response.end(JSON.stringify(headers))));
  const words = ["operator", "api", "-X", "get", "-H", "X-Request-ID: a: b", "-H", "accept:text/plain", "/v1/jobs"];
  const { out } = await call([...words, "-address", `http://127.0.0.1:${port}`], 80);
  expect(JSON.parse(out)).toMatchObject({ "x-request-id": "a: b", accept: "text/plain" });
  expect((await call(["operator", "api", "-H", "nonsense", "/v1/jobs"], 80)).err).toContain('needs "NAME: VALUE"');
});

test("logs that are followed begin with the last lines, and say so where the connection is lost", async () => {
  const ID = "11111111-2222-3333-4444-555555555555";
  const Job = { TaskGroups: [{ Name: "g", Tasks: [{ Name: "t", Kind: "" }] }] };
  let log!: ServerResponse;
  const port = await listening(
    createPlain(({ url = "" }, response) => {
      const alloc = { ID, Namespace: "default", TaskGroup: "g", Job };
      response.setHeader("content-type", "application/json");
      if (!url.includes("/logs/")) return response.end(JSON.stringify(url.includes(`/${ID}`) ? alloc : [alloc]));
      (log = response).write("1\n2\n3\n4\n");
    }),
  );
  const words = ["alloc", "logs", "-f", "-tail", "-n", "2", "-address", `http://127.0.0.1:${port}`, ID];
  const written = { out: "", err: "" };
  const shown = call(words, 80, written);
  await until(() => written.out.endsWith("4\n"), "the last lines");
  log.write("5\n6\n7\n");
  await until(() => written.out.endsWith("7\n"), "the new lines");
  log.destroy();
  const { out, err } = await shown;
  expect(out).toBe("3\n4\n5\n6\n7\n");
  expect(err).toContain("the connection was lost");
});

test("single letters that are switches may be joined", () => {
  const command = allocationCommands.find(({ name }) => name === "alloc exec");
  const { flags, args } = parseFlags({ name: "", rawArguments: true }, command?.flags ?? {}, [
    "-it",
    "1a2b",
    "ls",
    "-la",
  ]);
  expect([flags.switch("i"), flags.switch("t"), args]).toEqual([true, true, ["1a2b", "ls", "-la"]]);
  // -e takes a value.
  expect(() => parseFlags({ name: "alloc exec" }, command?.flags ?? {}, ["-ie"])).toThrow("unknown flag");
});
