import { expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { parseTemplate, variableForVaultPath, vaultCalls, whyVaultIsNeeded } from "../src/index.js";

const reasons = (source: string) =>
  vaultCalls(parseTemplate(source, { left: "", right: "" })).flatMap((call) => whyVaultIsNeeded(call) ?? []);

test.each([
  ["kv/data/app", "kv/app"],
  ["/kv/app/", "kv/app"],
  ["kv/metadata", "kv"],
  ["kv/data/app/data/x", "kv/app/data/x"],
  ["kv/database", "kv/database"],
  ["example.com/data/a b?version=0", "example~com/a~b"],
])("%s is the variable %s", (path, variable) => expect(variableForVaultPath(path)).toBe(variable));

test("both shapes of any path are the same variable, whose characters are valid", async () => {
  const segment = fc.string({ minLength: 1 }).filter((text) => !/[/?]|^\s*$|^(meta)?data\s*$/.test(text));
  await fc.assert(
    fc.property(segment, segment, (mount, name) => {
      const variable = variableForVaultPath(`${mount}/data/${name}`);
      expect(variable).toBe(variableForVaultPath(`${mount}/${name}`));
      expect(variable).toMatch(/^[\w~/-]+$/);
    }),
  );
});

test.each([
  ['{{ with secret "database/creds/app" }}{{ end }}', 'secret "database/creds/app" asks for dynamic credentials'],
  ['{{ if true }}{{ else }}{{ (secret (printf "aws/sts/%s" "a")).Data }}{{ end }}', "dynamic credentials"],
  ['{{ define "a" }}{{ "db/static-creds/a" | secret }}{{ end }}', "dynamic credentials"],
  ['{{ pkiCert (env "A") }}', "pkiCert asks for a certificate"],
  ['{{ secret "ca/issue/web" "common_name=a" }}', "a certificate"],
  ['{{ secret "transit/encrypt/a" "plaintext=YQ==" }}', "the result of a write"],
  ['{{ secret "kv/data/a?version=2" }}', "an earlier version"],
])("%s needs a Vault", (source, reason) => expect(reasons(source)).toEqual([expect.stringContaining(reason)]));

test.each(["secret/creds/db", "team/data/creds/db", "team/app", "team/creds"])("%s needs none", (path) =>
  expect(reasons(`{{ secret "${path}" }} secret "db/creds/a"`)).toEqual([]),
);
