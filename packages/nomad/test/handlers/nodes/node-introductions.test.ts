import { beforeEach, describe, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";

import type { IntroductionSettings, ServerConfig } from "@steppe/server-context";
import { secretOf, TestServer, uuid } from "../fixture.js";

let nowMs = systemClock.nowMs();
const clock = { ...systemClock, nowMs: () => nowMs };
const NODE = uuid("b");

let server: TestServer;
async function start(enforcement: IntroductionSettings["enforcement"]): Promise<void> {
  server = new TestServer(clock);
  const introduction = { enforcement, defaultTTLMs: 300_000, maxTTLMs: 1_800_000 };
  (server.context as { config: ServerConfig }).config = { ...server.context.config, introduction };
  await server.makeRootKey();
}

const register = async (more: object, fields: object = {}) =>
  server.ask(
    "PUT",
    `/v1/node/${NODE}/register`,
    { Node: { ID: NODE, Name: "n1", NodePool: "default", Datacenter: "dc1", Status: "ready", ...fields }, ...more },
    secretOf(NODE),
  );
const introduce = async (body?: object): Promise<string> => {
  const answer = await server.ask("PUT", "/v1/acl/identity/client-introduction-token", body);
  expect([answer.status, answer.text]).toEqual([200, expect.stringContaining("JWT")]);
  return (answer.json as { JWT: string }).JWT;
};
const claimsOf = (jwt: string): unknown => JSON.parse(Buffer.from(jwt.split(".")[1] ?? "", "base64url").toString());

describe("where introductions are demanded", () => {
  beforeEach(() => start("strict"));

  test("a node comes in with one that names it, its pool, or nobody in particular; known nodes need none", async () => {
    expect((await register({})).status).toBe(403);
    for (const wrong of [{ NodeName: "other" }, { NodePool: "gpu" }])
      expect((await register({ IntroductionToken: await introduce(wrong) })).status).toBe(403);
    const named = await introduce({ NodeName: "n1", TTL: "10m" });
    expect(claimsOf(named)).toMatchObject({
      ...{ aud: "nomadproject.io", nomad_node_name: "n1", nomad_node_pool: "default" },
      sub: "node-introduction:global:default:n1:default",
    });
    expect((await register({ IntroductionToken: named }, { Name: "n2" })).status).toBe(403);
    expect(server.state.count("nodes")).toBe(0);
    expect((await register({ IntroductionToken: named })).status).toBe(200);
    expect((await register({})).status).toBe(200);
  });

  test("not after its time, and not with another token that the cluster has signed", async () => {
    const late = await introduce();
    nowMs += 300_000 + 1000;
    expect((await register({ IntroductionToken: late })).status).toBe(403);
    const { SignedIdentity } = (await register({ IntroductionToken: await introduce(), WantsIdentity: true }))
      .json as Record<string, string>;
    server.apply("nodeDelete", { nodeIDs: [NODE] });
    expect((await register({ IntroductionToken: SignedIdentity })).status).toBe(403);
    expect((await register({ Identity: await introduce() })).status).toBe(403);
    expect((await register({ Identity: SignedIdentity }, { ID: NODE })).status).toBe(200);
  });

  test("a known node registers without a new identity while the server cannot open the active key", async () => {
    await register({ IntroductionToken: await introduce() });
    const key = { ...server.context.keyring.active(), KeyID: "restored", Wrapped: {} };
    server.apply("rootKeyUpsert", { key, previous: "inactive" });
    const { status, json } = await register({ WantsIdentity: true });
    expect(status).toBe(200);
    expect(json).not.toHaveProperty("SignedIdentity");
  });

  test("a TTL above the maximum gets the maximum", async () => {
    const { exp, iat } = claimsOf(await introduce({ TTL: "100h" })) as { exp: number; iat: number };
    expect(exp - iat).toBe(30 * 60);
  });

  test("what is asked for has bounds", async () => {
    for (const body of [{ TTL: "0s" }, { TTL: "x" }, { TTL: [] }, { TTL: 5 }, { NodeName: "a\nb" }, { NodePool: 7 }])
      expect((await server.ask("PUT", "/v1/acl/identity/client-introduction-token", body)).status).toBe(400);
  });
});

test("elsewhere everybody comes in, and gets an identity for the asking, for as long as its pool says", async () => {
  for (const enforcement of ["warn", "none"] as const) {
    await start(enforcement);
    const answer = (await register({ WantsIdentity: true })).json as { SignedIdentity: string };
    const claims = claimsOf(answer.SignedIdentity) as { iat: number; exp: number };
    expect(claims).toMatchObject({
      ...{ nomad_node_id: NODE, nomad_node_pool: "default", nomad_node_datacenter: "dc1" },
      sub: `node:global:default:${NODE}:default`,
    });
    // The pool says 24 hours; the test's keys are kept for one.
    expect(claims.exp - claims.iat).toBe(3600);
    expect("SignedIdentity" in ((await register({})).json as object)).toBe(false);
    const headers = { authorization: `Bearer ${answer.SignedIdentity}` };
    await expect(server.context.identities.verify(headers.authorization.slice(7))).rejects.toThrow("no allocation");
  }
});
