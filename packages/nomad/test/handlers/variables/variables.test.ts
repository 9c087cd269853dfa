import { beforeEach, describe, expect, test } from "@jest/globals";
import { type Clock, systemClock, type Timer } from "@steppe/shared";

import { until } from "../../../../../test/support/until.js";
import { VariableLocks } from "../../../../leader/src/variables/variable-locks.js";
import { golden, goldenTest, shapeOf, TestServer } from "../fixture.js";

let nowMs = systemClock.nowMs();
let startMs = nowMs;
/** What waits for a time, by how long. */
let timers: { ms: number; fn: () => void; cleared: boolean }[] = [];
const clock: Clock = {
  ...systemClock,
  nowMs: () => nowMs,
  monotonicMs: () => nowMs - startMs,
  after: (ms, fn): Timer => {
    const timer = { ms, fn, cleared: false };
    timers.push(timer);
    return { clear: () => void (timer.cleared = true) };
  },
  every: () => ({ clear: () => undefined }),
};

let server: TestServer;
beforeEach(async () => {
  timers = [];
  startMs = nowMs = systemClock.nowMs();
  server = new TestServer(clock);
  await server.makeRootKey();
});

interface Variable {
  Path: string;
  Lock: { ID: string; TTL: string; LockDelay: string } | null;
  CreateIndex: number;
  ModifyIndex: number;
  Items: Record<string, string> | null;
}

const put = async (path: string, body: object, query = "") => server.ask("PUT", `/v1/var/${path}${query}`, body);

describe("the recordings", () => {
  goldenTest("bodies and texts are Nomad's", async () => {
    const replay = async (name: string, url?: string, body?: unknown) => {
      const { request, status, headers, body: text } = golden(name);
      const answer = await server.ask(request.method, url ?? request.url, body ?? request.body);
      expect([name, answer.status, answer.headers["Content-Type"]]).toEqual([name, status, headers["content-type"]]);
      expect([name, "X-Nomad-Index" in answer.headers]).toEqual([name, "x-nomad-index" in headers]);
      return { ...answer, expected: text };
    };
    for (const name of ["vars-empty", "var-create", "var", "vars", "vars-prefix", "vars-filter-embedded"]) {
      const { json, expected } = await replay(name);
      expect([name, shapeOf(json)]).toEqual([name, shapeOf(JSON.parse(expected))]);
    }
    const { ModifyIndex } = (await server.get("/v1/var/app/conf")).json as Variable;
    for (const name of ["var-404", "vars-filter", "var-cas-bad", "var-no-items", "var-missing-path", "var-patch"]) {
      const { text, expected } = await replay(name);
      expect([name, text]).toEqual([name, expected]);
    }
    for (const name of ["var-bad-path", "var-reserved"]) {
      const { request, status, body } = golden(name);
      const answer = await server.ask("PUT", request.url, request.body);
      expect([name, answer.status, answer.text]).toEqual([name, status, body]);
    }
    const conflict = await replay("var-cas-conflict");
    expect(shapeOf(JSON.parse(conflict.text))).toEqual(shapeOf(JSON.parse(conflict.expected)));
    await replay("var-cas-ok", `/v1/var/app/conf?cas=${ModifyIndex}`);
    await replay("var-path-mismatch");
    const lock = (await replay("var-lock-acquire")).json as Variable;
    const again = await replay("var-lock-again");
    expect(again.text).toBe(again.expected);
    const holder = { Lock: { ID: lock.Lock?.ID } };
    const renewed = await replay("var-lock-renew", undefined, holder);
    expect(shapeOf(renewed.json)).toEqual(shapeOf(JSON.parse(renewed.expected)));
    expect(server.renewed).toEqual(["default lock/a"]);
    const released = await replay("var-lock-release", undefined, holder);
    expect(shapeOf(released.json)).toEqual(shapeOf(JSON.parse(released.expected)));
    for (const name of ["var-delete-cas-conflict", "var-delete", "var-delete-404"]) await replay(name);
  });
});

describe("items", () => {
  test("neither the log nor the state has them in clear", async () => {
    const entries: Uint8Array[] = [];
    const apply = server.state.apply.bind(server.state);
    server.state.apply = (batch) => {
      for (const { data } of batch) entries.push(data);
      return apply(batch);
    };
    await put("app/conf", { Items: { password: "correct horse" } });
    const log = Buffer.concat(entries).toString();
    const rows =
      JSON.stringify([...server.state.scan("variables")]) + JSON.stringify([...server.state.scan("rootKeys")]);
    for (const text of [log, rows]) {
      expect(text.length).toBeGreaterThan(100);
      for (const secret of ["correct horse", "password", "PRIVATE KEY"]) {
        expect(text).not.toContain(secret);
        expect(text).not.toContain(Buffer.from(secret).toString("base64").slice(0, -4));
      }
    }
    expect(((await server.get("/v1/var/app/conf")).json as Variable).Items).toEqual({ password: "correct horse" });
  });

  test("ciphertext is of no use under another name", async () => {
    await put("app/a", { Items: { k: "v" } });
    const [row] = server.state.scan("variables");
    const moved = { ...(row as object), Path: "app/b" };
    server.apply("variableSet", { variable: moved, checkIndex: null, lockID: "" } as never);
    expect((await server.get("/v1/var/app/b")).status).toBe(500);
  });

  test("have a bound", async () => {
    expect((await put("a", { Items: { k: "x".repeat(64 * 1024 - 1) } })).status).toBe(200);
    expect((await put("a", { Items: { k: "x".repeat(64 * 1024) } })).status).toBe(400);
    expect((await server.ask("PUT", "/v1/var/a?namespace=none", { Items: { k: "v" } })).status).toBe(400);
  });
});

describe("before the first root key", () => {
  beforeEach(() => {
    server = new TestServer(clock);
  });

  test("a write waits for it", async () => {
    const written = put("app/conf", { Items: { k: "v" } });
    await server.makeRootKey();
    expect((await written).status).toBe(200);
    expect(((await server.get("/v1/var/app/conf")).json as Variable).Items).toEqual({ k: "v" });
  });

  test("a write that waited in vain may be tried again; one that is wrong is told at once", async () => {
    expect((await put("app/conf", { Items: {} })).status).toBe(400);
    expect(timers).toEqual([]);
    const written = put("app/conf", { Items: { k: "v" } });
    await until(() => timers.length > 0);
    timers[0]?.fn();
    const { status, text } = await written;
    expect([status, text]).toEqual([503, "keyring has not been initialized yet"]);
  });
});

describe("locks", () => {
  const acquire = async (body: object = {}): Promise<Variable> =>
    (await put("l", { Items: { a: "b" }, Lock: { TTL: "20s", LockDelay: "10s" }, ...body }, "?lock-acquire"))
      .json as Variable;

  test("who does not hold it can neither write nor delete; who does can write", async () => {
    const { Lock } = await acquire();
    expect((await put("l", { Items: { a: "c" } })).status).toBe(409);
    expect((await server.ask("DELETE", "/v1/var/l")).status).toBe(409);
    const written = await put("l", { Items: { a: "c" }, Lock: { ID: Lock?.ID } });
    expect([written.status, (written.json as Variable).Items]).toEqual([200, { a: "c" }]);
    expect((await put("l", { Lock: { ID: "other" } }, "?lock-release")).status).toBe(409);
    await put("l", { Lock: { ID: Lock?.ID } }, "?lock-release");
    const read = (await server.get("/v1/var/l")).json as Variable;
    expect([read.Lock, read.Items]).toEqual([null, { a: "c" }]);
  });

  test("one that is lost stays closed for its delay, across leaders; one that is given back does not", async () => {
    const first = new VariableLocks(server.context);
    first.start();
    await acquire();
    first.stop();
    const next = new VariableLocks(server.context);
    next.start();
    const timer = timers.find(({ cleared, ms }) => !cleared && ms === 20_000);
    nowMs += 20_000;
    timer?.fn();
    await until(() => !server.state.get("variables", "default\0l")?.Lock);
    expect(server.state.get("variables", "default\0l")?.Lock).toBeNull();
    next.stop();
    expect((await put("l", { Items: { a: "b" } }, "?lock-acquire")).status).toBe(409);
    nowMs += 10_001;
    expect((await acquire()).Lock?.ID).toBeTruthy();
  });

  test("durations have bounds", async () => {
    for (const Lock of [{ TTL: "1s" }, { TTL: "25h" }, { TTL: "x" }, { LockDelay: "48h" }])
      expect((await put("l", { Lock }, "?lock-acquire")).status).toBe(400);
  });
});

describe("rights", () => {
  test("each path by itself; lists show what may be listed; a lock's ID is for writers", async () => {
    server = new TestServer(clock, { acl: true });
    await server.makeRootKey();
    const as = (secret: string) => ({ "x-nomad-token": secret });
    const root = as(((await server.ask("PUT", "/v1/acl/bootstrap")).json as { SecretID: string }).SecretID);
    for (const path of ["app/a", "app/b", "zzz"])
      await server.ask("PUT", `/v1/var/${path}`, { Items: { k: path } }, root);
    await server.ask("PUT", "/v1/var/app/a?lock-acquire", {}, root);
    const rules = `namespace "default" {
      variables {
        path "app/*" { capabilities = ["read"] }
        path "app/b" { capabilities = ["write"] }
      }
    }`;
    await server.ask("PUT", "/v1/acl/policy/p", { Name: "p", Rules: rules }, root);
    const made = await server.ask("PUT", "/v1/acl/token", { Type: "client", Policies: ["p"] }, root);
    const client = as((made.json as { SecretID: string }).SecretID);
    const paths = async (headers: Record<string, string>) =>
      ((await server.get("/v1/vars", headers)).json as Variable[]).map(({ Path }) => Path);
    expect(await paths(root)).toEqual(["app/a", "app/b", "zzz"]);
    expect(await paths(client)).toEqual(["app/a", "app/b"]);
    expect(await paths({})).toEqual([]);
    const read = await server.get("/v1/var/app/a", client);
    expect((read.json as Variable).Lock?.ID).toBe("");
    expect(((await server.get("/v1/var/app/a", root)).json as Variable).Lock?.ID).not.toBe("");
    expect((await server.get("/v1/var/app/b", client)).status).toBe(403);
    expect((await server.ask("PUT", "/v1/var/app/b", { Items: { k: "2" } }, client)).status).toBe(200);
    expect((await server.ask("PUT", "/v1/var/app/a", { Items: { k: "2" } }, client)).status).toBe(403);
    expect((await server.ask("DELETE", "/v1/var/app/b", undefined, client)).status).toBe(403);
    const conflict = await server.ask("PUT", "/v1/var/app/b?cas=1", { Items: { k: "3" } }, client);
    expect([conflict.status, (JSON.parse(conflict.text) as Variable).Items]).toEqual([409, null]);
  });
});

test("each writer is answered with what it wrote, and the index of that", async () => {
  const write = async (value: string) => (await put("shared", { Items: { value } })).json as Variable;
  const answers = await Promise.all(["a", "b", "c"].map(write));
  expect(answers.map(({ Items }) => Items?.["value"])).toEqual(["a", "b", "c"]);
  expect(new Set(answers.map(({ ModifyIndex }) => ModifyIndex)).size).toBe(3);
  // Whoever was overtaken learns it at its next write.
  const [first] = answers;
  expect((await put("shared", { Items: { value: "d" } }, `?cas=${first?.ModifyIndex}`)).status).toBe(409);
});
