import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";

import { expect, test } from "@jest/globals";

import { steppe } from "../../../test/support/processes/processes.js";
import { until } from "../../../test/support/until.js";

test("each of two overlapping saves to one path leaves its whole snapshot there", async () => {
  const directory = mkdtempSync(join(tmpdir(), "steppe-save-"));
  const path = join(directory, "state.snap");
  const responses: ServerResponse[] = [];
  const server = createServer((_request, response) => void responses.push(response)).listen(0, "127.0.0.1");
  await once(server, "listening");
  const address = `-address=http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const save = () => promisify(execFile)(process.execPath, [steppe, "operator", "snapshot", "save", address, path]);
  try {
    const slow = save();
    (await until(() => responses[0])).write("the slow save ");
    await until(() => readdirSync(directory).some((name) => statSync(join(directory, name)).size > 0));
    const fast = save();
    (await until(() => responses[1])).end("the fast save");
    await fast;
    expect(readFileSync(path, "utf8")).toBe("the fast save");
    responses[0]!.end("ends later");
    await slow;
    expect(readFileSync(path, "utf8")).toBe("the slow save ends later");
    expect(readdirSync(directory)).toEqual(["state.snap"]);
  } finally {
    server.close().closeAllConnections();
    rmSync(directory, { recursive: true });
  }
}, 60_000);

test.each([
  ["The state is unchanged", (response: ServerResponse) => response.writeHead(500).end("No cluster leader")],
  ["either its former state or the whole snapshot", (response: ServerResponse) => response.destroy()],
])(
  "a restore without a leader's response says: %s",
  async (outcome, respond) => {
    const server = createServer((request, response) => request.resume().on("end", () => respond(response)));
    await once(server.listen(0, "127.0.0.1"), "listening");
    const address = `-address=http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const restore = promisify(execFile)(process.execPath, [steppe, "operator", "snapshot", "restore", address, steppe]);
    await expect(restore.finally(() => server.close())).rejects.toThrow(`${outcome}. Restore again when`);
  },
  60_000,
);
