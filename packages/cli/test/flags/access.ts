import { generateKeyPairSync, randomUUID, sign } from "node:crypto";
import { writeFileSync } from "node:fs";

import { expect } from "@jest/globals";
import { createCluster } from "@steppe/testing";

import { type Stage, withServer } from "./caller.js";
import { namedList } from "./lists.js";

async function bootstrap({ steppe }: Stage): Promise<void> {
  for (const [flag, text] of [
    ["-json", '"Type": "management"'],
    ["-t {{.Type}}", /^management$/],
  ] as const) {
    const cluster = await createCluster({ nodes: 0, configuration: { acl: { enabled: true } } });
    try {
      const refusal = await fetch(`${cluster.address}/v1/acl/bootstrap`, {
        method: "PUT",
        body: '{"BootstrapSecret":"x"}',
      });
      expect([refusal.status, await refusal.text()]).toEqual([400, "invalid acl token"]);
      await steppe.shows(`acl bootstrap -address=${cluster.address} ${flag}`, text);
    } finally {
      await cluster.stop();
    }
  }
}

async function policiesAndRoles({ steppe }: Stage): Promise<void> {
  writeFileSync("policy.hcl", 'namespace "default" {\n  policy = "read"\n}\n');
  await steppe.ok("acl policy apply -description=Reads one policy.hcl");
  await steppe.ok("acl policy apply -job=j -group=g -task=t two policy.hcl");
  await steppe.fails("acl policy apply -group=g three policy.hcl", "need -job");
  await steppe.formats("acl policy info one", "Description", "Reads");
  expect((await steppe.json("acl policy info two")).JobACL).toMatchObject({ JobID: "j", Group: "g", Task: "t" });
  await steppe.adds("acl policy info one", "-verbose", "Hash");
  await namedList(steppe, "acl policy list");

  const created = await steppe.json("acl role create -name=one -description=First -policy=one -no-merge");
  expect(created).toMatchObject({ Name: "one", Description: "First", Policies: [{ Name: "one" }] });
  await steppe.template("acl role create -name=other -policy=one", "Name", "other");
  await steppe.formats("acl role update other -description=Second", "Description", "Second");
  const updated = await steppe.json("acl role update other -name=two -policy=two -no-merge");
  expect(updated).toMatchObject({ Name: "two", Description: "", Policies: [{ Name: "two" }] });
  await steppe.formats("acl role info -by-name two", "ID", updated.ID);
  await steppe.adds("acl role info two", "-verbose", "Hash");
  await namedList(steppe, "acl role list", { key: "ID", value: updated.ID });
}

async function tokens({ steppe }: Stage): Promise<void> {
  const role = (await steppe.json("acl role info one")).ID;
  const links = `-role-id=${role} -role-name=two`;
  const token = await steppe.json(`acl token create -name=one -policy=one ${links} -global -ttl=1h`);
  const Roles = [{ Name: "one" }, { Name: "two" }];
  expect(token).toMatchObject({
    Name: "one",
    Policies: ["one"],
    Roles,
    Global: true,
    ExpirationTime: expect.any(String),
  });
  await steppe.template("acl token create -type=management", "Type", "management");
  const [accessor, secret] = [randomUUID(), randomUUID()];
  writeFileSync("secret", secret);
  await steppe.template(`acl token create -policy=two -accessor=${accessor} secret`, "SecretID", secret);
  const updated = await steppe.json(`acl token update ${accessor} -name=two -type=client -policy=one ${links}`);
  expect(updated).toMatchObject({ Name: "two", Type: "client", Policies: ["one"], Roles });
  await steppe.template(`acl token update ${accessor}`, "Name", "two");
  await steppe.fails(`acl token update ${accessor} -type=management`, /management/);
  await steppe.fails(`acl token update ${accessor} -global`, /global/i);
  await steppe.fails(`acl token update ${accessor} -ttl=1h`, /expiration/i);
  await steppe.formats(`acl token info ${accessor}`, "Name", "two");
  await steppe.adds(`acl token info ${accessor}`, "-verbose", "Hash");
  await steppe.formats(`acl token self -token=${secret}`, "Name", "two");
  await steppe.formats(`acl policy self -token=${secret}`, "0.Name", "one");
  await namedList(steppe, "acl token list", { key: "AccessorID", value: accessor });

  for (const [line, need] of [
    ["job status -namespace=other", 'the token "two" needs list-jobs in the namespace "other"'],
    ["node status", 'the token "two" needs node:read'],
    ["acl token list", 'the token "two" is not a management token'],
    ["var get a", 'the token "two" needs variables:read in the namespace "default"'],
  ])
    await steppe.fails(`${line} -token=${secret}`, `Permission denied: ${need} (status 403)`);
  await steppe.fails(`job status -token=${randomUUID()}`, "the cluster has no such token");
}

async function logins({ steppe }: Stage): Promise<void> {
  const { privateKey, publicKey } = generateKeyPairSync("ed25519");
  const JWTValidationPubKeys = [publicKey.export({ type: "spki", format: "pem" })];
  for (const audience of ["old", "steppe"])
    writeFileSync(
      `${audience}.json`,
      JSON.stringify({
        JWTValidationPubKeys,
        BoundAudiences: [audience],
        SigningAlgs: ["EdDSA"],
        ClaimMappings: { sub: "user" },
      }),
    );
  const required = "-type=jwt -token-locality=global -max-token-ttl=1h -config=@old.json";
  expect(await steppe.json(`acl auth-method create -name=one ${required} -token-name-format=a -default`)).toMatchObject(
    {
      Name: "one",
      Type: "JWT",
      TokenLocality: "global",
      MaxTokenTTL: "1h0m0s",
      TokenNameFormat: "a",
      Default: true,
      Config: { BoundAudiences: ["old"] },
    },
  );
  await steppe.template(`acl auth-method create -name=two ${required}`, "Name", "two");
  await steppe.onTerminal(`acl auth-method create -yes -name=two ${required}`);
  const changes =
    "-type=JWT -token-locality=local -max-token-ttl=2h -token-name-format=b -config=@steppe.json -default=false";
  expect(await steppe.json(`acl auth-method update one ${changes}`)).toMatchObject({
    TokenLocality: "local",
    MaxTokenTTL: "2h0m0s",
    TokenNameFormat: "b",
    Default: false,
    Config: { BoundAudiences: ["steppe"] },
  });
  await steppe.template("acl auth-method update one -name=one", "Name", "one");
  await steppe.fails("acl auth-method update one -name=two", "cannot be renamed");
  await steppe.formats("acl auth-method info one", "Type", "JWT");
  await steppe.adds("acl auth-method info one", "-verbose", "JWKSURL");
  await namedList(steppe, "acl auth-method list");
  await bindingRules({ steppe });

  const claims = {
    sub: "me",
    aud: "steppe",
    iat: Math.floor(Date.now() / 1000),
    exp: Math.floor(Date.now() / 1000) + 600,
  };
  const signed = [{ alg: "EdDSA" }, claims]
    .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
    .join(".");
  const login = `login -method=one -login-token=${signed}.${sign(null, Buffer.from(signed), privateKey).toString("base64url")}`;
  await steppe.formats(`${login} -type=jwt`, "Policies.0", "one");
  await steppe.fails(`${login} -type=oidc`, "use -method");
  await withServer(
    ({ method }, response) =>
      method === "GET"
        ? response.end('[{"Name":"sso","Type":"OIDC","Default":true}]')
        : response.writeHead(400).end("refused"),
    async (address) => {
      await steppe.fails(`login -address=${address} -oidc-callback-addr=127.0.0.1:0`, "refused");
      expect(steppe.requests).toContain('"RedirectURI":"http://127.0.0.1:0/oidc/callback"');
    },
  );
}

async function bindingRules({ steppe }: Pick<Stage, "steppe">): Promise<void> {
  const create = "acl binding-rule create -auth-method=one -bind-type=role -bind-name=two";
  const rule = await steppe.json(`${create} -description=First -selector 'value.user == you'`);
  expect(rule).toMatchObject({
    AuthMethod: "one",
    BindType: "role",
    BindName: "two",
    Description: "First",
    Selector: "value.user == you",
  });
  await steppe.template(create, "BindName", "two");
  const changes = "-auth-method=one -bind-type=policy -bind-name=one -description=Second -selector 'value.user == me'";
  const updated = await steppe.json(`acl binding-rule update ${rule.ID} ${changes}`);
  expect(updated).toMatchObject({
    BindType: "policy",
    BindName: "one",
    Description: "Second",
    Selector: "value.user == me",
  });
  await steppe.template(`acl binding-rule update ${rule.ID}`, "ID", rule.ID);
  await steppe.formats(`acl binding-rule info ${rule.ID}`, "BindName", "one");
  await steppe.adds(`acl binding-rule info ${rule.ID}`, "-verbose", "Hash");
  await namedList(steppe, "acl binding-rule list", { key: "ID", value: rule.ID });
}

export const accessAreas = [bootstrap, policiesAndRoles, tokens, logins];
