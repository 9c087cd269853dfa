// test/release/compose/daily-commands.test.ts has real containers, but its only agent is also the server.
import { createHash } from "node:crypto";

import { expect, test } from "@jest/globals";
import { AWAITING_ATTACH, canonicalizeJob, decodeJob } from "@steppe/structs";

import { answeredCall } from "./answered-call.js";

const Tasks = [{ Name: "web", Driver: "docker", Config: { image: "app:1" } }];
const MAIN = canonicalizeJob(
  decodeJob({ ID: "shop", Meta: { compose_project: "shop" }, TaskGroups: [{ Name: "web", Tasks }] }),
);
const TaskStates = { web: { Events: [{ DisplayMessage: AWAITING_ATTACH }] } };
const COPY = { ID: "copy", Namespace: "default", NodeName: "node-1", ClientStatus: "pending", TaskStates };

test.each([
  ["complete", "The command is stopped", ["stop", "purge"]],
  ["lost", "The command may still run, because node node-1 has not confirmed its end", ["stop"]],
])("a command that has lost its connection, and is then %s, says: %s", async (ClientStatus, text, expected) => {
  const removals: string[] = [];
  const shown = await answeredCall(
    ({ method, url = "", socket }, response) => {
      const path = url.replace(/\?.*/, "");
      if (path.endsWith("/exec")) return void socket.destroy();
      if (method === "DELETE" && path.startsWith("/v1/job/")) removals.push(url.includes("purge") ? "purge" : "stop");
      const known = { "/v1/jobs": [MAIN], "/v1/job/shop": MAIN, "/v1/allocation/copy": { ...COPY, ClientStatus } };
      response.setHeader("Content-Type", "application/json");
      response.end(`${JSON.stringify(path.endsWith("/allocations") ? [COPY] : (known[path] ?? []))}\n`);
    },
    ["compose", "run", "-p", "shop"],
    200,
    ["web", "sh"],
  );
  expect(shown).toMatchObject({ code: 1, err: expect.stringContaining(text) });
  expect(removals).toEqual(expected);
});

test("a command whose connection breaks without a close frame says what can have caused that", async () => {
  const shown = await answeredCall(
    ({ url = "", socket, headers }, response) => {
      const path = url.replace(/\?.*/, "");
      if (path.endsWith("/exec")) return void socket.end(handshakeFor(String(headers["sec-websocket-key"])));
      const ended = { ...COPY, ClientStatus: "complete" };
      const known = { "/v1/jobs": [MAIN], "/v1/job/shop": MAIN, "/v1/allocation/copy": ended };
      response.setHeader("Content-Type", "application/json");
      response.end(`${JSON.stringify(path.endsWith("/allocations") ? [COPY] : (known[path] ?? []))}\n`);
    },
    ["compose", "run", "-p", "shop"],
    400,
    ["web", "sh"],
  );
  expect(shown.code).toBe(1);
  expect(shown.err).toMatch(/the connection has broken .*the node's agent.*has stopped.* The command is stopped/);
});

const batch = (ID: string, fields = {}, group = {}) => ({
  ...MAIN,
  ID,
  Type: "batch",
  Status: "dead",
  TaskGroups: [{ ...MAIN.TaskGroups[0], ...group }],
  ...fields,
});
const MIGRATION = batch("shop-web", {}, { Disconnect: { Replace: false } });
const SCHEDULE = batch("shop-web-schedule", { Periodic: { Enabled: true }, Status: "running" });
const COMMAND = batch("shop~run-1", { Meta: { ...MAIN.Meta, compose_one_off: "web" }, Status: "running" });

test.each([
  ["its migration", [{ ...MIGRATION, Status: "running" }], true],
  ["its launch", [SCHEDULE, batch("launch", { ParentID: SCHEDULE.ID, Status: "pending" })], true],
  ["another command of a migration", [MIGRATION, COMMAND], true],
  ["a finished launch", [SCHEDULE, batch("launch", { ParentID: SCHEDULE.ID })], false],
  ["another command of a service that keeps running", [MAIN, COMMAND], false],
])("whether a command is refused beside %s", async (_name, rows, isRefused) => {
  let isRegistered = false;
  const shown = await answeredCall(
    ({ method, url = "", socket }, response) => {
      const path = url.replace(/\?.*/, "");
      if (path.endsWith("/exec")) return void socket.destroy();
      isRegistered ||= method !== "GET" && path === "/v1/jobs";
      const ended = { ...COPY, ClientStatus: "complete" };
      const known = { "/v1/jobs": rows, [`/v1/job/${rows[0].ID}`]: rows[0], "/v1/allocation/copy": ended };
      response.setHeader("Content-Type", "application/json");
      response.end(`${JSON.stringify(path.endsWith("/allocations") ? [COPY] : (known[path] ?? []))}\n`);
    },
    ["compose", "run", "-p", "shop"],
    200,
    ["web", "sh"],
  );
  expect([isRegistered, shown.err.includes(`"${rows.at(-1).ID}" has not ended`)]).toEqual([!isRefused, isRefused]);
});

/** Accepts a WebSocket, by RFC 6455. */
function handshakeFor(key: string): string {
  const accept = createHash("sha1").update(`${key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`).digest("base64");
  const headers = ["Connection: Upgrade", "Upgrade: websocket", `Sec-WebSocket-Accept: ${accept}`];
  return ["HTTP/1.1 101 Switching Protocols", ...headers, "", ""].join("\r\n");
}
