import { type ChildProcess, execFile, spawn } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { until } from "../../support/until.js";
import { freePorts } from "../../support/ports.js";

/** People and programs log in at a server with what `oidc-provider`, a certified provider of OpenID Connect, gives them; needs the build. */
const STEPPE = fileURLToPath(new URL("../../../packages/cli/bin/steppe.js", import.meta.url));
const PROVIDER = fileURLToPath(new URL("../../support/access/identity-provider.mjs", import.meta.url));
const AUDIENCE = "https://steppe.example";
const ROOT = "3f2a1b4c-0d5e-4f6a-8b7c-9d0e1f2a3b4c";
/** With signs that have to be written differently in a header, in a body and in neither. */
const SECRET = "s3cret+/%&= ~*'()-of-32-characters";

const { privateKey, publicKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
const assertion = { Audience: [] as string[], KeyAlgorithm: "RS256" };
const PEM = privateKey.export({ type: "pkcs8", format: "pem" }).toString();

/** How clients of the provider prove who they are, and what the auth method says of it. */
const CLIENTS = [
  { client_id: "client_secret_basic", signedBy: "RS256", method: {} },
  { client_id: "client_secret_post", signedBy: "ES256", method: {} },
  {
    ...{ client_id: "client_secret_jwt", signedBy: "EdDSA" },
    method: { OIDCClientAssertion: { ...assertion, KeySource: "client_secret", KeyAlgorithm: "HS256" } },
  },
  {
    ...{ client_id: "private_key_jwt", signedBy: "RS256" },
    method: {
      OIDCClientSecret: "",
      OIDCClientAssertion: { ...assertion, KeySource: "private_key", PrivateKey: { PemKey: PEM, KeyID: "own" } },
    },
  },
  { client_id: "none", signedBy: "RS256", method: { OIDCClientSecret: "" } },
];

let cluster: Processes;
let provider: ChildProcess;
let issuer: string;
let callback: string;

beforeAll(async () => {
  const port = await freePorts(1);
  callback = `localhost:${port}`;
  const registered = CLIENTS.map(({ client_id, signedBy }) => ({
    ...{ client_id, client_secret: SECRET, token_endpoint_auth_method: client_id },
    ...(client_id === "none" && { client_secret: undefined }),
    ...(client_id === "private_key_jwt" && {
      jwks: { keys: [{ ...publicKey.export({ format: "jwk" }), kid: "own", alg: "RS256", use: "sig" }] },
    }),
    id_token_signed_response_alg: signedBy,
    redirect_uris: [`http://${callback}/oidc/callback`],
    grant_types: ["authorization_code", ...(client_id === "client_secret_basic" ? ["client_credentials"] : [])],
  }));
  provider = spawn(process.execPath, [PROVIDER, JSON.stringify(registered)], { stdio: ["pipe", "pipe", "ignore"] });
  [issuer] = (await once(createInterface(provider.stdout!), "line")) as [string];
  cluster = await Processes.layOut([{ name: "s", region: "global", role: "server" }], {
    config: { acl: { enabled: true } },
  });
  cluster.startAll();
  await until(async () => {
    const answer = await ask("PUT", "/v1/acl/bootstrap", "", { BootstrapSecret: ROOT });
    return answer.status === 200;
  }, "the first token");
  await put("/v1/acl/policy/readers", { Name: "readers", Rules: 'namespace "*" { policy = "read" }' });
});

afterAll(async () => {
  provider.stdin?.end();
  await cluster.dispose();
});

async function ask(method: string, path: string, token: string, body?: object) {
  const response = await fetch(`http://${cluster.agent("s").http}${path}`, {
    method,
    headers: token === "" ? {} : { "X-Nomad-Token": token },
    signal: AbortSignal.timeout(60_000),
    ...(body && { body: JSON.stringify(body) }),
  });
  return { status: response.status, text: await response.text() };
}

async function put(path: string, body: object): Promise<void> {
  const { status, text } = await ask("PUT", path, ROOT, body);
  expect([path, status, text]).toEqual([path, 200, text]);
}

const environment = () => ({ PATH: "", NOMAD_ADDR: `http://${cluster.agent("s").http}` });

/** What a browser does with the address: it keeps cookies, follows, and sends the forms of the pages off, as somebody who is called Ada. */
async function visit(address: string): Promise<string> {
  const cookies = new Map<string, string>();
  let request: { url: string; form?: URLSearchParams } = { url: address };
  for (;;) {
    const { url, form } = request;
    const response = await fetch(url, {
      headers: { cookie: [...cookies].map((pair) => pair.join("=")).join("; ") },
      redirect: "manual",
      ...(form && { method: "POST", body: form }),
    });
    for (const line of response.headers.getSetCookie()) {
      const [, name = "", value = ""] = /^([^=]+)=([^;]*)/.exec(line) ?? [];
      cookies.set(name, value);
    }
    const [next, page] = [response.headers.get("location"), await response.text()];
    const [, prompt] = /name="prompt" value="(\w+)"/.exec(page) ?? [];
    if (next !== null) request = { url: new URL(next, url).href };
    else if (prompt !== undefined)
      request = { url, form: new URLSearchParams({ prompt, login: "ada", password: "x" }) };
    else return page;
  }
}

test.each(CLIENTS)("somebody logs in by a browser, where the client shows $client_id", async (client) => {
  const { client_id: clientId, signedBy, method } = client;
  const name = clientId.replaceAll("_", "-");
  await put(`/v1/acl/auth-method`, {
    ...{ Name: name, Type: "OIDC", TokenLocality: "local", MaxTokenTTL: "1h" },
    Config: {
      ...{ OIDCDiscoveryURL: issuer, OIDCClientID: clientId, OIDCClientSecret: SECRET, OIDCEnablePKCE: true },
      ...{ OIDCScopes: ["groups"], SigningAlgs: [signedBy] },
      AllowedRedirectURIs: [`http://${callback}/oidc/callback`],
      ClaimMappings: { email: "email" },
      ListClaimMappings: { groups: "groups" },
      ...method,
    },
  });
  const rule = { AuthMethod: name, BindType: "policy", BindName: "readers" };
  await put("/v1/acl/binding-rule", {
    ...rule,
    Selector: '"oncall" in list.groups and value.email == "ada@example.org"',
  });
  const login = spawn(
    process.execPath,
    [STEPPE, "login", `-method=${name}`, `-oidc-callback-addr=${callback}`, "-json"],
    { env: environment() },
  );
  const output = { stdout: "", stderr: "" };
  login.stdout.on("data", (data: Buffer) => (output.stdout += data.toString()));
  login.stderr.on("data", (data: Buffer) => (output.stderr += data.toString()));
  const ended = once(login, "exit");
  const address = await until(() => /http\S+/.exec(output.stderr)?.[0], `the provider's address for ${name}`);
  expect(await visit(address)).toContain("You can close this page");
  expect([...(await ended), output.stderr.replace(address, "")]).toEqual([0, null, expect.anything()]);
  const token = JSON.parse(output.stdout) as { SecretID: string; Policies: string[] };
  expect(token.Policies).toEqual(["readers"]);
  expect((await ask("GET", "/v1/jobs", token.SecretID)).status).toBe(200);
  expect((await ask("GET", "/v1/nodes", token.SecretID)).status).toBe(403);
});

test("a program logs in with the JWT that the provider gave it", async () => {
  const credentials = ["client_secret_basic", SECRET].map(encodeURIComponent).join(":");
  const answer = await fetch(`${issuer}/token`, {
    method: "POST",
    headers: { authorization: `Basic ${Buffer.from(credentials).toString("base64")}` },
    body: new URLSearchParams({ grant_type: "client_credentials" }),
  });
  const { access_token: jwt } = (await answer.json()) as { access_token: string };
  await put("/v1/acl/auth-method", {
    ...{ Name: "ci", Type: "JWT", TokenLocality: "local", MaxTokenTTL: "1h" },
    Config: {
      ...{ OIDCDiscoveryURL: issuer, BoundAudiences: [AUDIENCE], BoundIssuer: [issuer] },
      ClaimMappings: { client_id: "client" },
    },
  });
  const Selector = 'value.client == "client_secret_basic"';
  await put("/v1/acl/binding-rule", { AuthMethod: "ci", BindType: "policy", BindName: "readers", Selector });
  const run = promisify(execFile);
  const { stdout } = await run(process.execPath, [STEPPE, "login", "-method=ci", `-login-token=${jwt}`, "-json"], {
    env: environment(),
  });
  const { SecretID } = JSON.parse(stdout) as { SecretID: string };
  expect((await ask("GET", "/v1/jobs", SecretID)).status).toBe(200);
  const altered = `${jwt.slice(0, -6)}AAAAAA`;
  const refused = await ask("PUT", "/v1/acl/login", "", { AuthMethodName: "ci", LoginToken: altered });
  expect(refused.status).toBe(403);
});
