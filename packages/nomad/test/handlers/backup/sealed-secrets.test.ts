import { generateKeyPairSync } from "node:crypto";
import { gunzipSync } from "node:zlib";

import { expect, test } from "@jest/globals";
import { exportKey, LOG_VERSIONS_KEY } from "@steppe/peers";
import { systemClock } from "@steppe/shared";
import { LOG_VERSION } from "@steppe/state";

import { secretOf, TestServer, uuid } from "../fixture.js";

const SNAPSHOT = "/v1/operator/snapshot";
const NODE = uuid("b");
const as = (secret: string) => ({ "x-nomad-token": secret });

async function cluster(id: string, logVersion = LOG_VERSION) {
  const server = new TestServer(systemClock, { acl: true });
  server.apply("metaSet", { key: "cluster", value: uuid(id) });
  server.apply("metaSet", { key: LOG_VERSIONS_KEY, value: { s: logVersion } });
  const { SecretID } = (await server.ask("PUT", "/v1/acl/bootstrap")).json as { SecretID: string };
  return { server, root: SecretID };
}

async function saved(logVersion?: number) {
  const { server, root } = await cluster("a", logVersion);
  const { publicKey, privateKey } = generateKeyPairSync("x25519");
  await server.makeRootKey();
  await server.ask("PUT", "/v1/operator/keyring/recovery", { PublicKey: exportKey(publicKey) }, as(root));
  await server.addNode(NODE);
  const { json } = await server.ask("PUT", "/v1/acl/token/onetime", undefined, as(root));
  const secrets = [root, json.OneTimeToken.OneTimeSecretID, server.state.get("nodes", NODE)!.SecretID];
  const { raw } = await server.get(SNAPSHOT, as(root));
  const key = { "x-steppe-keys": privateKey.export({ type: "pkcs8", format: "der" }).toString("base64") };
  return { server, root, secrets, raw, text: gunzipSync(raw).toString(), key };
}

async function restored(id: string, raw: Buffer, headers = {}): Promise<TestServer> {
  const { server, root } = await cluster(id);
  expect((await server.ask("PUT", SNAPSHOT, raw, { ...as(root), ...headers })).status).toBe(200);
  return server;
}

const statusWith = async (server: TestServer, secret: string) =>
  (await server.get("/v1/acl/tokens", as(secret))).status;

test("a snapshot has no secret of a token or a node, and the recovery key brings them back", async () => {
  const { server, root, secrets, raw, text, key } = await saved();
  expect(secrets.filter((secret) => text.includes(secret))).toEqual([]);
  // The cluster itself needs no key.
  expect((await server.ask("PUT", SNAPSHOT, raw, as(root))).status).toBe(200);
  for (const { state } of [server, await restored("c", raw, key)]) {
    const [[token], [oneTime], [node]] = [state.scan("aclTokens"), state.scan("oneTimeTokens"), state.scan("nodes")];
    expect([token?.SecretID, oneTime?.OneTimeSecretID, node?.SecretID]).toEqual(secrets);
  }
});

test("the secret of an auth method is sealed too", async () => {
  const { server, root, key } = await saved();
  const Config = {
    OIDCClientID: "id",
    OIDCClientSecret: "of-the-provider",
    OIDCDiscoveryURL: "https://sso.invalid",
    AllowedRedirectURIs: ["http://localhost/"],
  };
  const method = { Name: "sso", Type: "OIDC", TokenLocality: "local", MaxTokenTTL: "1h", Config };
  expect(await server.ask("PUT", "/v1/acl/auth-method", method, as(root))).toMatchObject({ status: 200 });
  const { raw } = await server.get(SNAPSHOT, as(root));
  expect(gunzipSync(raw).includes(Config.OIDCClientSecret)).toBe(false);
  expect((await restored("c", raw, key)).state.get("authMethods", "sso")).toMatchObject({ Config });
});

test("without the key, a restore that requires keys needs force", async () => {
  const [{ raw }, { server, root }] = [await saved(), await cluster("c")];
  const restore = (query: string) => server.ask("PUT", `${SNAPSHOT}?require_keys=true${query}`, raw, as(root));
  expect((await restore("")).text).toContain("Give the recovery key with -key");
  expect((await restore("&force=true")).status).toBe(200);
});

test("without the key, the holders of tokens still get in, and nothing from the snapshot does", async () => {
  const { root, raw, text } = await saved();
  const server = await restored("c", raw);
  expect(await statusWith(server, root)).toBe(200);
  const sealed = [...text.matchAll(/"SecretID":"([^"]+)"/g)].map(([, value]) => value!);
  const guesses = sealed.flatMap((value) => [value, value.slice(0, 64), `hashed-${value.slice(0, 64)}-`]);
  expect(guesses).toHaveLength(6);
  for (const guess of guesses) expect(await statusWith(server, guess)).toBe(403);

  const again = await restored("d", (await server.get(SNAPSHOT, as(root))).raw);
  expect(await statusWith(again, root)).toBe(200);
  const [{ AccessorID }] = again.state.scan("aclTokens");
  await again.ask("DELETE", `/v1/acl/token/${AccessorID}`, undefined, as(root));
  expect(await statusWith(again, root)).toBe(403);
});

test("without the key, a node registers again with its secret, and with no other", async () => {
  const { server: old, raw } = await saved();
  const server = await restored("c", raw);
  const node = old.state.get("nodes", NODE)!;
  const heartbeat = async (headers: Record<string, string>) =>
    (await server.ask("PUT", `/v1/node/${NODE}/heartbeat`, { Status: "ready" }, headers)).status;
  const register = async (SecretID: string) =>
    (
      await server.ask(
        "PUT",
        `/v1/node/${NODE}/register`,
        { Node: { ...node, SecretID } },
        { "x-steppe-node-secret": SecretID },
      )
    ).status;
  expect([await heartbeat({ "x-steppe-node-secret": "other" }), await register("other")]).toEqual([403, 403]);
  expect([await heartbeat(secretOf(NODE)), await register(node.SecretID), await heartbeat(secretOf(NODE))]).toEqual([
    404, 200, 200,
  ]);
});

test("while a server is older, a snapshot stays in the format that it can restore", async () => {
  const { root, raw, text } = await saved(7);
  expect(text).toContain('{"Version":1,');
  expect(await statusWith(await restored("c", raw), root)).toBe(200);
});
