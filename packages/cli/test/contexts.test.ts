import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterEach, beforeEach, describe, expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { connectionSettings } from "../src/connection-settings.js";
import { contextFile, selectContext, writeContext } from "../src/contexts.js";
import { Flags } from "../src/flags.js";
import { checkVersion } from "../src/handlers/machines/join-checks.js";
import { formatClusterToken, parseClusterToken } from "../src/objects/cluster-token.js";

describe("the settings of a connection", () => {
  const environment = process.env;

  beforeEach(async () => {
    process.env = { XDG_CONFIG_HOME: mkdtempSync(join(tmpdir(), "steppe-contexts-")) };
    for (const name of ["a", "b"])
      await writeContext({ name, addresses: [`https://${name}`], flags: { token: `of ${name}` } });
    await selectContext("a");
  });

  afterEach(() => {
    rmSync(process.env.XDG_CONFIG_HOME, { recursive: true });
    process.env = environment;
  });

  test.each([
    [{}, {}, "https://a", "of a"],
    [{ STEPPE_CONTEXT: "b" }, {}, "https://b", "of b"],
    [{ NOMAD_TOKEN: "variable" }, {}, "https://a", "variable"],
    [{ NOMAD_TOKEN: "variable" }, { token: "flag" }, "https://a", "flag"],
    [{ NOMAD_ADDR: "https://a/" }, {}, "https://a", "of a"],
    [{ NOMAD_ADDR: "https://other" }, {}, "https://other", undefined],
    [{}, { address: "http://a" }, "http://a", undefined],
    [{ NOMAD_ADDR: "https://other", NOMAD_TOKEN: "variable" }, { context: "b" }, "https://b", "of b"],
  ])("with the variables %j and the flags %j", (variables, given, address, token) => {
    Object.assign(process.env, variables);
    const flags = new Flags();
    for (const [name, value] of Object.entries(given)) flags.add(name, value);
    const { addresses, values } = connectionSettings(flags);
    expect([addresses, values.token]).toEqual([[address], token]);
  });

  test.each(['{"flags": {"token": secret', "null", '{"addresses": [], "flags": {}}'])(
    "the file %s is named, and not quoted",
    (text) => {
      writeFileSync(contextFile("a"), text);
      expect(() => connectionSettings(new Flags())).toThrow(
        /^\S+a.json is damaged: run `steppe context delete a`, and add the context again$/,
      );
    },
  );
});

describe("a cluster token", () => {
  const host = fc.oneof(
    fc.ipV4(),
    fc.domain(),
    fc.ipV6().map((address) => `[${address}]`),
  );
  const tokens = fc.record({
    role: fc.constantFrom("server", "node", "user"),
    servers: fc.array(
      fc.tuple(host, fc.nat(65535)).map((parts) => parts.join(":")),
      { minLength: 1, maxLength: 7 },
    ),
    rootID: fc.uuid().map((id) => id.replaceAll("-", "")),
    secret: fc.uuid(),
  });

  test("needs no quotes in a shell, and is read back with any line end", async () => {
    await fc.assert(
      fc.property(tokens, fc.constantFrom("", "\n", "\r\n"), (token, end) => {
        expect(formatClusterToken(token)).toMatch(/^[\w.-]+$/);
        expect(parseClusterToken(formatClusterToken(token) + end)).toEqual(token);
      }),
    );
  });

  test("is refused if it is cut off anywhere", async () => {
    await fc.assert(
      fc.property(tokens.map(formatClusterToken), fc.nat(), (text, at) => {
        expect(() => parseClusterToken(text.slice(0, at % text.length))).toThrow("incomplete or damaged");
      }),
    );
  });
});

test("a server must know the cluster's log, and a node must not be of a newer release", () => {
  const cluster = { Version: "0.9.1", LogVersion: 1 };
  expect(checkVersion(false, cluster, "0.9.1")).toBeUndefined();
  expect(checkVersion(false, cluster, "0.9.2")).toMatch(/^Warning/);
  expect(checkVersion(true, cluster, "0.10.0")).toMatch(/^Warning/);
  expect(() => checkVersion(false, cluster, "0.10.0")).toThrow("upgrade the servers before the nodes");
  expect(() => checkVersion(true, { ...cluster, LogVersion: 1000 }, "0.2.0")).toThrow("too old");
});
