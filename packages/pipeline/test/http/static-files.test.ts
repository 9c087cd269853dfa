import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterEach, beforeEach, describe, expect, test } from "@jest/globals";

import { staticFiles } from "../../src/server/static-files.js";

let directory: string;
let server: Server;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), "steppe-static-"));
  await writeFile(join(directory, "index.html"), `<!doctype html>${"<p>page</p>".repeat(100)}`);
  await writeFile(join(directory, "main-ABC.js"), "export {};\n".repeat(100));
  server = createServer(staticFiles(() => directory));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
});

afterEach(async () => {
  server.closeAllConnections();
  await new Promise((resolve) => server.close(resolve));
  await rm(directory, { recursive: true, force: true });
});

const get = (path: string, init: RequestInit = {}) =>
  fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`, init);

describe("static files", () => {
  test("the page is asked for each time, and answered 304 where it is the same", async () => {
    const first = await get("/");
    expect(await first.text()).toContain("<p>page</p>");
    expect(first.headers.get("cache-control")).toBe("no-cache");
    const etag = first.headers.get("etag") ?? "";
    const second = await get("/", { headers: { "If-None-Match": etag } });
    expect([second.status, await second.text()]).toEqual([304, ""]);
  });

  test("a built file may be kept for ever, and comes compressed to those who understand it", async () => {
    const script = await get("/main-ABC.js");
    expect(script.headers.get("cache-control")).toContain("immutable");
    expect(script.headers.get("content-encoding")).toBe("gzip");
    expect(await script.text()).toBe("export {};\n".repeat(100));
    const plain = await get("/main-ABC.js", { headers: { "Accept-Encoding": "identity" } });
    expect(plain.headers.get("content-encoding")).toBeNull();
  });

  test("the application's own paths get the page, files that are not there do not", async () => {
    for (const path of ["/jobs/web.v2%40default", "/allocations/x", "/jobs?q=a"]) {
      const answer = await get(path);
      expect([path, answer.status, answer.headers.get("content-type")]).toEqual([
        path,
        200,
        "text/html; charset=utf-8",
      ]);
    }
    expect((await get("/main-OLD.js")).status).toBe(404);
    expect((await get("/../package.json")).status).toBe(200);
    expect((await get("/", { method: "PUT", body: "x" })).status).toBe(405);
  });

  test("nothing inline and nothing from elsewhere may run", async () => {
    const policy = (await get("/")).headers.get("content-security-policy") ?? "";
    expect(policy).toContain("default-src 'none'");
    expect(policy).not.toContain("unsafe");
  });

  test("where nothing has been built the answer says what to do", async () => {
    const missing = createServer(staticFiles(() => join(directory, "absent")));
    await new Promise<void>((resolve) => missing.listen(0, "127.0.0.1", resolve));
    const answer = await fetch(`http://127.0.0.1:${(missing.address() as AddressInfo).port}/`);
    expect([answer.status, await answer.text()]).toEqual([503, expect.stringContaining("npm run build")]);
    missing.closeAllConnections();
    await new Promise((resolve) => missing.close(resolve));
  });
});
