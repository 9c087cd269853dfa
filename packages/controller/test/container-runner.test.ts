import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect, test } from "@jest/globals";

import { ContainerRunner } from "../src/host-agent/index.js";
import type { HostActionLaunch } from "../src/schemas/hosts.js";

test.each(["error", "errorDetail"])("why a pull failed is told whole, as an engine says it in %s", async (field) => {
  const directory = mkdtempSync(join(tmpdir(), "steppe-runner-"));
  const socket = join(directory, "engine.sock");
  const reason = 'Get "https://registry.example/v2/": no route to host';
  // As moby's progress reports are: one object a line, and status 200 before the end is known.
  const failure = JSON.stringify({ [field]: field === "error" ? reason : { message: reason } });
  const engine = createServer((request, response) => {
    if (request.url === "/_ping" || request.url === "/version") return void response.end();
    if (request.url?.startsWith("/images/create")) return void response.end(`{"status":"Pulling"}\r\n${failure}\r\n`);
    response.writeHead(404).end('{"message":"No such image"}');
  });
  await new Promise<void>((resolve) => engine.listen(socket, resolve));
  const launch = {
    launchId: "l",
    engineId: "e",
    dockerImage: "registry.example/x:1",
    softMinvCPU: 1,
    softMinMemory: 1,
  };
  const started = new ContainerRunner(socket).launch(launch as unknown as HostActionLaunch, {});
  await expect(started).rejects.toThrow(reason);
  engine.close();
  rmSync(directory, { recursive: true });
});

test("a launch whose container another request is still creating waits for it, and does not start it again", async () => {
  const directory = mkdtempSync(join(tmpdir(), "steppe-runner-"));
  const socket = join(directory, "engine.sock");
  const seen: string[] = [];
  const engine = createServer(({ url = "" }, response) => {
    if (!url.startsWith("/containers/")) return void response.end();
    seen.push(url.split(/[/?]/).findLast((part) => !part.includes("=")) ?? "");
    if (seen.length === 1) response.writeHead(500).end('{"message":"the container name is already in use"}');
    else if (seen.length === 2) response.writeHead(404).end('{"message":"no such container"}');
    else response.end('{"State":{"Status":"running"}}');
  });
  await new Promise<void>((resolve) => engine.listen(socket, resolve));
  try {
    await new ContainerRunner(socket).launch({ launchId: "l", dockerImage: "x" } as HostActionLaunch, {});
    expect(seen).toEqual(["create", "json", "json"]);
  } finally {
    engine.close();
    rmSync(directory, { recursive: true });
  }
});
