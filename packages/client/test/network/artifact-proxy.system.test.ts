// A node with a proxy on its own loopback. This file has its own /etc, so it can give the loopback another name.
// Tags: never-repeat
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, readFileSync } from "node:fs";
import * as http from "node:http";
import * as https from "node:https";
import { connect } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { text } from "node:stream/consumers";

import { afterAll, beforeAll, beforeEach, expect, test } from "@jest/globals";
import { addressForProxy, sendLimitedRequest } from "@steppe/api";

import { missingRoot, unlessMissing } from "../../../../test/support/prerequisite.js";
import { fetchArtifact } from "../../src/hooks/artifacts/fetch-artifact.js";
import { artifactSettings } from "../../src/hooks/artifacts/settings.js";
import { removeTemporaryDirectories, temporaryDirectory } from "../fixtures.js";
import { layoutOf } from "../task-layout.js";

const portOf = (server): number => server.address().port;

unlessMissing(missingRoot).describe("behind a proxy on the node", () => {
  let requested: string[];
  let pem: string;
  const respond = ({ url, headers }, response) =>
    response.writeHead(url === "/away" ? 307 : 200, { location: "http://files.test:9/" }).end(headers.host);
  const [plain, secure] = [http.createServer(respond), https.createServer(respond)];
  const proxy = http.createServer(({ url }, response) => response.end(`proxied ${url}`));
  proxy.on("connect", ({ url }, client) => {
    requested.push(url);
    client.write("HTTP/1.1 200 OK\r\n\r\n");
    pipeline(client, connect(Number(url.split(":")[1]), "127.0.0.1"), client, () => undefined);
  });
  const destinationRule = (address: string, port: number) =>
    address === "127.0.0.1" && ![plain, secure].map(portOf).includes(port) ? "not the group's port" : undefined;

  async function read(url: string, limits: object = { destinationRule }): Promise<string> {
    const request = { timeoutMs: 60_000, bytesMax: 1000, tls: { ca: pem }, ...limits };
    return text((await sendLimitedRequest(new URL(url), request)).body);
  }

  async function download(GetterSource: string): Promise<void> {
    const artifact = { GetterSource, GetterMode: "file", RelativeDest: "local/file" };
    await fetchArtifact(artifact, layoutOf(await temporaryDirectory()), { ...artifactSettings({}), destinationRule });
  }

  beforeAll(async () => {
    appendFileSync("/etc/hosts", "\n127.0.0.1 files.test other.test\n");
    const file = join(await temporaryDirectory(), "both.pem");
    const options = "req -x509 -newkey ed25519 -nodes -subj /CN=files.test".split(" ");
    execFileSync("openssl", [...options, "-keyout", file, "-out", file], { stdio: "ignore" });
    pem = readFileSync(file, "utf8");
    secure.setSecureContext({ key: pem, cert: pem });
    await Promise.all([plain, secure, proxy].map((server) => once(server.listen(0, "127.0.0.1"), "listening")));
    process.env.HTTP_PROXY = process.env.HTTPS_PROXY = `http://127.0.0.1:${portOf(proxy)}`;
  });
  beforeEach(() => void (requested = []));
  afterAll(async () => {
    await Promise.all([plain, secure, proxy].map((server) => once(server.close(), "close")));
    await removeTemporaryDirectories();
  });

  test("a name does not lead to another program on the loopback", async () => {
    for (const source of ["http://files.test:9/", "https://files.test:9/", "git::https://files.test:9/r.git"])
      await expect(download(source)).rejects.toThrow("not the group's port");
    expect(requested).toEqual([]);
    await expect(download(`http://files.test:${portOf(plain)}/away`)).rejects.toThrow("not the group's port");
  });

  test("the proxy gets the checked address, and the server its name", async () => {
    expect(await read(`http://files.test:${portOf(plain)}/`)).toBe(`files.test:${portOf(plain)}`);
    expect(await read(`https://files.test:${portOf(secure)}/`)).toBe(`files.test:${portOf(secure)}`);
    await expect(read(`https://other.test:${portOf(secure)}/`)).rejects.toThrow("other.test");
    await expect(download(`git::https://files.test:${portOf(secure)}/r.git`)).rejects.toThrow("certificate");
    expect(requested).toEqual([plain, secure, secure, secure].map((server) => `127.0.0.1:${portOf(server)}`));
  });

  test("the proxy resolves the name if there is no rule, or if it is on another machine", async () => {
    const url = "http://unknown.test/";
    expect(await read(url, {})).toBe(`proxied ${url}`);
    expect(await addressForProxy(new URL(url), new URL("http://192.0.2.1:3128"), destinationRule)).toBeUndefined();
  });
});
