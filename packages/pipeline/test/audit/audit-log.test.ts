import { createHash } from "node:crypto";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, appendFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { must, seededRandom, systemClock } from "@steppe/shared";
import { afterEach, describe, expect, test } from "@jest/globals";

import { AuditLog } from "../../src/audit/audit-log.js";
import type { AuditSettings, AuditSink } from "../../src/audit/settings.js";
import { type AccessControl, unrestricted } from "../../src/messages/access.js";
import { makeRequest } from "../../src/messages/api-message.js";
import type { RequestServer } from "../../src/messages/request-server.js";
import { textResponse } from "../../src/messages/response.js";

const random = seededRandom(106);

const directories: string[] = [];
const logs: AuditLog[] = [];
afterEach(async () => {
  for (const log of logs.splice(0)) await log.close();
  for (const directory of directories.splice(0)) rmSync(directory, { recursive: true, force: true });
});

function temporary(): string {
  const directory = mkdtempSync(join(tmpdir(), "steppe-audit-"));
  directories.push(directory);
  return directory;
}

interface Line {
  readonly sequence: number;
  readonly previous_hash: string;
  readonly payload: {
    readonly stage: string;
    readonly auth: Record<string, unknown>;
    readonly request: { readonly endpoint: string; readonly operation: string };
    readonly response?: { readonly status_code: number };
  };
}

const textOf = (path: string): string[] => readFileSync(path, "utf8").split("\n").slice(0, -1);
const linesOf = (path: string): Line[] => textOf(path).map((line) => JSON.parse(line) as Line);

async function open(
  path: string,
  sink: Partial<AuditSink> = {},
  filters: AuditSettings["filters"] = [],
): Promise<AuditLog> {
  const log = await AuditLog.open({
    settings: {
      sinks: [
        {
          ...{ name: "audit", deliveryGuarantee: "enforced", path, rotateBytes: 0, rotateMs: 0, rotateFilesMax: 0 },
          mode: 0o600,
          ...sink,
        },
      ],
      filters,
    },
    nodeAddress: "127.0.0.1:4646",
    clock: systemClock,
    random,
    logger: { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} },
  });
  logs.push(log);
  return log;
}

const TOKEN = {
  ...{ ExpirationTTL: "", AccessorID: "the-accessor", SecretID: "the-secret", Name: "Bootstrap Token" },
  ...{ Type: "management", Policies: null, Roles: null, Global: true, Hash: null },
  ...{ CreateTime: "2026-01-01T00:00:00Z", ExpirationTime: null, CreateIndex: 1, ModifyIndex: 1 },
};
const access: AccessControl = {
  authenticate: () => unrestricted("management", TOKEN),
  authorize: () => undefined,
};

class Served implements RequestServer {
  count = 0;
  notFound = () => textResponse(404, "");
  find = () => () => {
    this.count++;
    return textResponse(201, "done");
  };
}

function ask(log: AuditLog, served: RequestServer, url: string, method = "GET", headers: Record<string, string> = {}) {
  const respond = must(log.wrap(served, access).find(url), "everything is found");
  return respond(makeRequest({ method, url, headers }));
}

describe("the audit log", () => {
  test("a call that a server has passed on is not put down to the anonymous token", async () => {
    const path = join(temporary(), "audit.log");
    const token = { ...TOKEN, AccessorID: "anonymous" };
    const audited = (await open(path)).wrap(new Served(), { ...access, authenticate: () => unrestricted("", token) });
    for (const headers of [{ "x-steppe-node-secret": "secret" }, {}])
      await audited.find("/v1/client/stats")(makeRequest({ url: "/v1/client/stats", headers }));
    expect(linesOf(path).map(({ payload }) => payload.auth["accessor_id"])).toEqual(["", "", "anonymous", "anonymous"]);
  });

  test("one event when a request comes, one when it is answered; who asked, and no secret", async () => {
    const path = join(temporary(), "audit.log");
    const log = await open(path);
    const headers = { "x-nomad-token": "the-secret" };
    await ask(log, new Served(), "/v1/jobs?namespace=a&token=the-secret", "PUT", headers);
    const [received, completed] = linesOf(path);
    expect(received?.payload).toMatchObject({
      stage: "OperationReceived",
      auth: { accessor_id: "the-accessor", name: "Bootstrap Token", global: true },
      request: { endpoint: "/v1/jobs", operation: "PUT", namespace: { id: "a" } },
    });
    expect(completed?.payload).toMatchObject({ stage: "OperationComplete", response: { status_code: 201 } });
    expect(readFileSync(path, "utf8")).not.toContain("the-secret");
  });

  test("each line carries the hash of the one before, over restarts and from file to file", async () => {
    const directory = temporary();
    const path = join(directory, "audit.log");
    for (let start = 0; start < 2; start++) {
      const log = await open(path, { rotateBytes: 1500, rotateFilesMax: 100 });
      for (let count = 0; count < 5; count++) await ask(log, new Served(), `/v1/job/${count}`);
      await log.close();
    }
    const files = readdirSync(directory).sort();
    expect(files.length).toBeGreaterThan(3);
    // `audit-000...` stand before `audit.log`.
    const all = files.flatMap((name) => textOf(join(directory, name)));
    expect(all).toHaveLength(20);
    let previous = "0".repeat(64);
    for (const [at, text] of all.entries()) {
      const line = JSON.parse(text) as Line;
      expect([line.sequence, line.previous_hash]).toEqual([at + 1, previous]);
      previous = createHash("sha256").update(text).digest("hex");
    }
  });

  test("files that are too many are removed, the oldest first", async () => {
    const directory = temporary();
    const log = await open(join(directory, "audit.log"), { rotateBytes: 1, rotateFilesMax: 2 });
    for (let count = 0; count < 4; count++) await ask(log, new Served(), "/v1/jobs");
    expect(readdirSync(directory)).toEqual(["audit-0000000000000006.log", "audit-0000000000000007.log", "audit.log"]);
  });

  test("half of a line, which a crash has left, does not break the chain", async () => {
    const path = join(temporary(), "audit.log");
    const first = await open(path);
    await ask(first, new Served(), "/v1/jobs");
    await first.close();
    appendFileSync(path, '{"created_at":"20');
    await ask(await open(path), new Served(), "/v1/jobs");
    expect(linesOf(path).map((line) => line.sequence)).toEqual([1, 2, 3, 4]);
  });

  test("enforced: what cannot be written down is not done; best effort: it is", async () => {
    const directory = temporary();
    for (const [guarantee, done, status] of [
      ["enforced", 0, 500],
      ["best-effort", 1, 201],
    ] as const) {
      const path = join(directory, guarantee, "audit.log");
      const log = await open(path, { deliveryGuarantee: guarantee, rotateBytes: 1 });
      await ask(log, new Served(), "/v1/jobs");
      // A directory stands where the file is to be.
      await log.close();
      rmSync(path, { force: true });
      mkdirSync(path);
      const served = new Served();
      const answer = await ask(log, served, "/v1/jobs");
      expect([answer.status, served.count]).toEqual([status, done]);
    }
  });

  test("filters leave out what agrees with all of their lists", async () => {
    const path = join(temporary(), "audit.log");
    const log = await open(path, {}, [
      { endpoints: ["/v1/metrics"], stages: ["*"], operations: ["*"] },
      { endpoints: ["/v1/job/*"], stages: ["OperationReceived"], operations: ["GET"] },
    ]);
    await ask(log, new Served(), "/v1/metrics");
    await ask(log, new Served(), "/v1/job/a/b");
    await ask(log, new Served(), "/v1/job/a", "DELETE");
    const seen = linesOf(path).map(({ payload }) => `${payload.request.operation} ${payload.stage}`);
    expect(seen).toEqual(["GET OperationComplete", "DELETE OperationReceived", "DELETE OperationComplete"]);
  });
});
