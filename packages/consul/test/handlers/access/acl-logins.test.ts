import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from "@jest/globals";

import { IdentityProvider } from "../../../../nomad/test/handlers/access/identity-provider.js";
import { TestConsul } from "../../fixture.js";

interface Token {
  readonly AccessorID: string;
  readonly SecretID: string;
  readonly Description: string;
  readonly AuthMethod?: string;
  readonly Local: boolean;
  readonly ExpirationTime?: string;
  readonly Policies?: { Name: string }[];
  readonly Roles?: { Name: string }[];
  readonly ServiceIdentities?: { ServiceName: string }[];
  readonly NodeIdentities?: { NodeName: string }[];
}

const REDIRECT = "http://localhost:8550/oidc/callback";
let provider: IdentityProvider;
let consul: TestConsul;
let root: string;

beforeAll(async () => {
  provider = await IdentityProvider.start();
});
afterAll(() => provider.stop());

beforeEach(async () => {
  consul = new TestConsul({ acl: true });
  root = (await consul.json<Token>("PUT", "/v1/acl/bootstrap")).SecretID;
  await put("/v1/acl/policy", { Name: "app-keys", Rules: 'key_prefix "app/" { policy = "write" }' });
  await put("/v1/acl/role", { Name: "core-readers", Policies: [{ Name: "app-keys" }] });
});
afterEach(() => consul.stop());

const put = <T = unknown>(path: string, body: object): Promise<T> => consul.json<T>("PUT", path, body, root);

const methodBody = async (fields: object = {}) => ({
  ...{ Name: "ci", Type: "jwt", DisplayName: "CI", Description: "pipelines", MaxTokenTTL: "5m" },
  Config: {
    JWTValidationPubKeys: [await provider.publicKey()],
    BoundAudiences: ["steppe"],
    BoundIssuer: "https://issuer.example",
    ClaimMappings: { repository: "repository", "/nested/team": "team" },
    ListClaimMappings: { groups: "groups" },
  },
  ...fields,
});
const jwtMethod = async (fields: object = {}) => put("/v1/acl/auth-method", await methodBody(fields));
const rule = (fields: object) =>
  put<{ ID: string }>("/v1/acl/binding-rule", {
    AuthMethod: "ci",
    BindType: "policy",
    BindName: "app-keys",
    ...fields,
  });

const CLAIMS = {
  ...{ iss: "https://issuer.example", aud: "steppe", sub: "x" },
  ...{ repository: "web", groups: ["a", "b"], nested: { team: "core" } },
};
const logIn = async (claims: object = {}, fields: object = {}) => {
  const BearerToken = await provider.sign({ ...CLAIMS, ...claims });
  return consul.ask("POST", "/v1/acl/login", { AuthMethod: "ci", BearerToken, ...fields });
};

describe("auth methods", () => {
  test("are made, read, listed and changed as they are spelled here, and are those of the other API", async () => {
    const made = await jwtMethod();
    const given = await methodBody();
    expect(made).toMatchObject({ ...given, MaxTokenTTL: "5m0s" });
    expect(made).not.toHaveProperty("TokenLocality");
    expect(await consul.json("GET", "/v1/acl/auth-method/ci", undefined, root)).toEqual(made);
    const listed = await consul.json<object[]>("GET", "/v1/acl/auth-methods", undefined, root);
    expect(listed).toEqual([expect.objectContaining({ Name: "ci", Type: "jwt", MaxTokenTTL: "5m0s" })]);
    expect(listed[0]).not.toHaveProperty("Config");
    expect(consul.server.state.get("authMethods", "ci")).toMatchObject({ Type: "JWT", TokenLocality: "local" });
    await put("/v1/acl/auth-method/ci", await methodBody({ Description: "other" }));
    expect(consul.server.state.get("authMethods", "ci")?.Description).toBe("other");
    expect((await consul.ask("PUT", "/v1/acl/auth-method", given, root)).status).toBe(400);
  });

  test.each([
    ["a type that there is not", { Type: "aws-iam" }, "jwt oidc"],
    ["the type kubernetes", { Type: "kubernetes" }, "not supported: use jwt"],
    ["no configuration", { Config: null }, "Config"],
    ["a name with a blank", { Name: "c i" }, "Name"],
    ["too long a life", { MaxTokenTTL: "100h" }, "MaxTokenTTL"],
  ])("with %s are refused", async (_, fields, text) => {
    const answer = await consul.ask("PUT", "/v1/acl/auth-method", await methodBody(fields), root);
    expect([answer.status, answer.text]).toEqual([400, expect.stringContaining(text)]);
  });

  test("keep a client secret to themselves, and when they are written back", async () => {
    const Config = {
      ...{ OIDCDiscoveryURL: provider.issuer, OIDCClientID: "steppe", OIDCClientSecret: "hush" },
      AllowedRedirectURIs: [REDIRECT],
    };
    const fields = { Name: "sso", Type: "oidc", MaxTokenTTL: "1h" };
    await put("/v1/acl/auth-method", { ...fields, Config });
    const read = await consul.ask("GET", "/v1/acl/auth-method/sso", undefined, root);
    expect(read.text).not.toContain("hush");
    await put("/v1/acl/auth-method/sso", JSON.parse(read.text) as object);
    expect(consul.server.state.get("authMethods", "sso")?.Config.OIDCClientSecret).toBe("hush");
  });

  test("take with them their rules and the tokens that somebody got by them", async () => {
    await jwtMethod();
    await rule({});
    const { SecretID } = JSON.parse((await logIn()).text) as Token;
    expect((await consul.ask("PUT", "/v1/kv/app/x", "1", SecretID)).status).toBe(200);
    await consul.json("DELETE", "/v1/acl/auth-method/ci", undefined, root);
    expect((await consul.ask("PUT", "/v1/kv/app/x", "1", SecretID)).status).toBe(403);
    expect(await consul.json("GET", "/v1/acl/binding-rules", undefined, root)).toEqual([]);
    expect((await logIn()).status).toBe(404);
  });
});

describe("binding rules", () => {
  test("are made, read, listed by method, changed and deleted", async () => {
    await jwtMethod();
    const { ID } = await rule({ Selector: 'value.team == "core"', Description: "d" });
    expect(await consul.json("GET", `/v1/acl/binding-rule/${ID}`, undefined, root)).toMatchObject({
      ...{ ID, AuthMethod: "ci", BindType: "policy", BindName: "app-keys", Description: "d" },
    });
    expect(await consul.json("GET", "/v1/acl/binding-rules?authmethod=ci", undefined, root)).toHaveLength(1);
    expect(await consul.json("GET", "/v1/acl/binding-rules?authmethod=other", undefined, root)).toEqual([]);
    await put(`/v1/acl/binding-rule/${ID}`, { BindType: "service", BindName: "web" });
    expect(consul.server.state.get("consulBindingRules", ID)).toMatchObject({ AuthMethod: "ci", BindType: "service" });
    await consul.json("DELETE", `/v1/acl/binding-rule/${ID}`, undefined, root);
    expect((await consul.ask("GET", `/v1/acl/binding-rule/${ID}`, undefined, root)).status).toBe(404);
  });

  test.each([
    ["an unknown method", { AuthMethod: "other" }, "other"],
    ["an unknown kind", { BindType: "group" }, "BindType"],
    ["an unknown template", { BindType: "templated-policy" }, "builtin/service"],
    ["a template without its variable", { BindType: "templated-policy", BindName: "builtin/node" }, "BindVars.Name"],
    ["no name", { BindName: "" }, "BindName"],
    ["a selector that is none", { Selector: "value.team ==" }, "Selector"],
  ])("with %s are refused", async (_, fields, text) => {
    await jwtMethod();
    const body = { AuthMethod: "ci", BindType: "policy", BindName: "app-keys", ...fields };
    const answer = await consul.ask("PUT", "/v1/acl/binding-rule", body, root);
    expect([answer.status, answer.text]).toEqual([400, expect.stringContaining(text)]);
  });
});

describe("a login", () => {
  test("gets the templated policies that rules bind, with its claims in their variables", async () => {
    await jwtMethod();
    for (const Name of ["${value.repository}", "web", "Not ${value.team}"])
      await rule({ BindType: "templated-policy", BindName: "builtin/service", BindVars: { Name } });
    const token = JSON.parse((await logIn()).text);
    expect(token.TemplatedPolicies).toMatchObject([
      { TemplateName: "builtin/service", TemplateVariables: { Name: "web" } },
    ]);
    const register = async (Name: string) =>
      (await consul.ask("PUT", "/v1/agent/service/register", { Name }, token.SecretID)).status;
    expect([await register("web"), await register("db")]).toEqual([200, 403]);
  });

  test("gives a token with what the rules bind, which ends when the method says, works, and logs out", async () => {
    await jwtMethod();
    await rule({ Selector: '"b" in list.groups' });
    await rule({ BindType: "role", BindName: "${value.team}-readers" });
    await rule({ BindType: "service", BindName: "${value.repository}" });
    await rule({ BindType: "node", BindName: "${value.absent}" });
    await rule({ BindType: "policy", BindName: "nobody-made-it" });
    const answer = await logIn({}, { Meta: { pod: "p1" } });
    const token = JSON.parse(answer.text) as Token;
    expect([answer.status, token]).toEqual([200, expect.objectContaining({ AuthMethod: "ci", Local: true })]);
    expect(token.Description).toBe('token created via login: {"pod":"p1"}');
    expect([token.Policies, token.Roles, token.ServiceIdentities, token.NodeIdentities]).toEqual([
      [expect.objectContaining({ Name: "app-keys" })],
      [expect.objectContaining({ Name: "core-readers" })],
      [{ ServiceName: "web" }],
      undefined,
    ]);
    expect(token.ExpirationTime).toBeDefined();
    const { SecretID } = token;
    expect((await consul.ask("PUT", "/v1/kv/app/x", "1", SecretID)).status).toBe(200);
    expect((await consul.ask("PUT", "/v1/kv/other", "1", SecretID)).status).toBe(403);
    expect((await consul.ask("POST", "/v1/acl/logout", undefined, SecretID)).status).toBe(200);
    expect((await consul.ask("PUT", "/v1/kv/app/x", "1", SecretID)).status).toBe(403);
    // An operator's token is no login's.
    expect((await consul.ask("PUT", "/v1/acl/logout", undefined, root)).status).toBe(403);
  });

  test("through the other API gives the same, and that API's rules count here", async () => {
    await jwtMethod();
    await rule({});
    const ask = (path: string, body: object) => consul.server.ask("PUT", path, body, { "x-nomad-token": root });
    await ask("/v1/acl/policy/readers", { Name: "readers", Rules: 'namespace "default" { policy = "read" }' });
    await ask("/v1/acl/binding-rule", { AuthMethod: "ci", BindType: "policy", BindName: "readers" });
    const LoginToken = await provider.sign(CLAIMS);
    const other = await consul.server.ask("PUT", "/v1/acl/login", { AuthMethodName: "ci", LoginToken });
    const here = JSON.parse((await logIn()).text) as Token;
    for (const secret of [(other.json as Token).SecretID, here.SecretID]) {
      expect((await consul.ask("PUT", "/v1/kv/app/x", "1", secret)).status).toBe(200);
      const jobs = await consul.server.ask("GET", "/v1/jobs", undefined, { "x-nomad-token": secret });
      expect(jobs.status).toBe(200);
    }
  });

  test("may give global-management, and may have no end", async () => {
    await jwtMethod({ MaxTokenTTL: "" });
    await rule({ BindName: "global-management" });
    const token = JSON.parse((await logIn()).text) as Token;
    expect([token.Policies?.[0]?.Name, token.ExpirationTime]).toEqual(["global-management", undefined]);
    expect((await consul.ask("GET", "/v1/acl/tokens", undefined, token.SecretID)).status).toBe(200);
  });

  test("is refused to those whom no rule selects, who are somebody else, and with another's key", async () => {
    await jwtMethod();
    await rule({ Selector: 'value.repository == "other"' });
    expect((await logIn()).status).toBe(403);
    expect((await logIn({ repository: "other" })).status).toBe(200);
    expect((await logIn({ repository: "other", iss: "https://evil.example" })).status).toBe(403);
    const stranger = await IdentityProvider.start();
    const BearerToken = await stranger.sign({ ...CLAIMS, repository: "other" });
    await stranger.stop();
    expect((await consul.ask("POST", "/v1/acl/login", { AuthMethod: "ci", BearerToken })).status).toBe(403);
  });

  test("by OIDC goes to the provider and comes back once", async () => {
    await put("/v1/acl/auth-method", {
      ...{ Name: "sso", Type: "oidc", MaxTokenTTL: "1h" },
      Config: {
        ...{ OIDCDiscoveryURL: provider.issuer, OIDCClientID: provider.clientId, AllowedRedirectURIs: [REDIRECT] },
        ...{ OIDCClientSecret: provider.clientSecret, ListClaimMappings: { groups: "groups" } },
      },
    });
    await rule({ AuthMethod: "sso", Selector: '"engineering" in list.groups' });
    const begun = { AuthMethod: "sso", RedirectURI: REDIRECT, ClientNonce: "n" };
    const { AuthURL } = await consul.json<{ AuthURL: string }>("POST", "/v1/acl/oidc/auth-url", begun);
    const { code, state } = provider.visit(AuthURL);
    const back = { AuthMethod: "sso", State: state, Code: code, ClientNonce: "n" };
    const token = await consul.json<Token>("POST", "/v1/acl/oidc/callback", back);
    expect([token.AuthMethod, token.Policies?.map(({ Name }) => Name)]).toEqual(["sso", ["app-keys"]]);
    expect((await consul.ask("POST", "/v1/acl/oidc/callback", back)).status).toBe(403);
    const elsewhere = { ...begun, RedirectURI: "https://evil.example/" };
    expect((await consul.ask("POST", "/v1/acl/oidc/auth-url", elsewhere)).status).toBe(400);
  });
});
