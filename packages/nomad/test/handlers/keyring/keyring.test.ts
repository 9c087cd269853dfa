import { mkdtemp, rm, stat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";
import type { RootKey } from "@steppe/structs";

import { Keyring, openServerKeys } from "@steppe/access";
import { KeyringManager, LoopRunner } from "@steppe/leader";
import { golden, goldenTest, memoryKeys, shapeOf, TestServer } from "../fixture.js";
import { until } from "../../../../../test/support/until.js";

let directory: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), "acl-keyring-"));
});
afterAll(() => rm(directory, { recursive: true, force: true }));

describe("a server's own key", () => {
  test("is made once, and is the owner's alone", async () => {
    const path = join(directory, "keystore");
    const first = await openServerKeys(path);
    const again = await openServerKeys(path);
    expect(again.publicKey).toBe(first.publicKey);
    expect((await stat(join(path, "server.key"))).mode & 0o777).toBe(0o600);
    expect((await stat(path)).mode & 0o777).toBe(0o700);
  });
});

describe("root keys", () => {
  test("can be used by those that they are sealed for, and by nobody else", async () => {
    const rows = new Map<string, RootKey>();
    const view = { get: (_: string, id: string) => rows.get(id), scan: () => rows.values() } as never;
    const [a, b, c] = [memoryKeys(), memoryKeys(), memoryKeys()];
    const [first, second, third] = [new Keyring(view, a), new Keyring(view, b), new Keyring(view, c)];
    const key = await first.generate("k1", systemClock, [a.publicKey, b.publicKey]);
    rows.set("k1", key);
    const box = first.encrypt("k1", "secret", "here");
    expect(second.decrypt("k1", box, "here")).toBe("secret");
    expect(() => second.decrypt("k1", box, "there")).toThrow();
    expect(third.canOpen(key)).toBe(false);
    expect(() => third.decrypt("k1", box, "here")).toThrow(/not sealed for this server/);
    const missing = second.missing(key, [a.publicKey, b.publicKey, c.publicKey]);
    rows.set("k1", { ...key, Wrapped: { ...key.Wrapped, ...missing } });
    expect(third.decrypt("k1", box, "here")).toBe("secret");
    expect(second.missing(rows.get("k1") as RootKey, [c.publicKey])).toBeUndefined();
  });
});

describe("the keeper", () => {
  test("makes the first key, and encrypts anew after a full rotation without changing a variable", async () => {
    const server = new TestServer();
    const keeper = new LoopRunner(server.context, [new KeyringManager(server.context)]);
    const keys = () => [...server.state.scan("rootKeys")];
    keeper.start();
    await until(() => keys().length === 1);
    for (let n = 0; n < 150; n++) await server.ask("PUT", `/v1/var/app/${n}`, { Items: { n: String(n) } });
    const before = (await server.get("/v1/vars")).json;
    const old = keys()[0] as RootKey;
    expect((await server.ask("PUT", "/v1/operator/keyring/rotate?full=true")).status).toBe(200);
    await until(() => server.state.get("rootKeys", old.KeyID)?.State === "inactive");
    expect(server.state.byIndex("variables", "byKey", old.KeyID)).toEqual([]);
    expect((await server.get("/v1/vars")).json).toEqual(before);
    expect(((await server.get("/v1/var/app/7")).json as { Items: object }).Items).toEqual({ n: "7" });
    keeper.stop();
  });

  test("warns once of a key that it cannot open, and says what to do", async () => {
    const server = new TestServer();
    await server.makeRootKey();
    const [own] = [...server.state.scan("rootKeys")] as [RootKey];
    await server.context.propose("rootKeyUpsert", {
      key: { ...own, KeyID: "foreign", Wrapped: {} },
      previous: "inactive",
    });
    const warnings: string[] = [];
    const logger = { ...server.context.logger, warn: (text: string) => void warnings.push(text) };
    const keeper = new LoopRunner({ ...server.context, logger }, [new KeyringManager({ ...server.context, logger })]);
    for (let round = 0; round < 3; round++) {
      keeper.start();
      await new Promise(setImmediate);
      keeper.stop();
    }
    expect(warnings).toEqual([expect.stringMatching(/root key foreign .* to keystore\/old.key/)]);
  });
});

describe("the endpoints", () => {
  goldenTest("answer as Nomad's", async () => {
    const server = new TestServer();
    await server.makeRootKey();
    for (const name of ["jwks", "keyring", "keyring-rotate", "keyring-405", "openid-config-404"]) {
      const { request, status, body } = golden(name);
      const answer = await server.ask(request.method, request.url, request.body);
      expect([name, answer.status]).toEqual([name, status]);
      if (body.startsWith("{") || body.startsWith("["))
        expect([name, shapeOf(answer.json)]).toEqual([name, shapeOf(JSON.parse(body))]);
      else expect(answer.text).toBe(body);
    }
    expect((await server.get("/.well-known/jwks.json")).headers["Cache-Control"]).toMatch(/^max-age=\d+$/);
  });

  test("a key in use stays, a prepublished one waits, the active one cannot go", async () => {
    const server = new TestServer();
    await server.makeRootKey();
    await server.ask("PUT", "/v1/var/a", { Items: { k: "v" } });
    const list = async () => (await server.get("/v1/operator/keyring/keys")).json as RootKey[];
    const [first] = await list();
    const remove = (id: string, query = "") => server.ask("DELETE", `/v1/operator/keyring/key/${id}${query}`);
    expect((await remove(first?.KeyID ?? "")).status).toBe(400);
    await server.ask("PUT", "/v1/operator/keyring/rotate?prepublish=1h");
    expect((await list()).map(({ State }) => State).sort()).toEqual(["active", "prepublished"]);
    expect((await server.ask("PUT", "/v1/operator/keyring/rotate?full&prepublish=1h")).status).toBe(400);
    await server.ask("PUT", "/v1/operator/keyring/rotate");
    expect((await remove(first?.KeyID ?? "")).text).toContain("in use");
    await server.ask("PUT", "/v1/var/a", { Items: { k: "v" } });
    expect((await remove(first?.KeyID ?? "")).status).toBe(200);
    expect(JSON.stringify(await list())).not.toContain("Wrapped");
  });
});
