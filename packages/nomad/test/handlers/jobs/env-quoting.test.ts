import { expect, test } from "@jest/globals";
import { LOG_VERSIONS_KEY } from "@steppe/peers";
import { NODE_FEATURES } from "@steppe/structs";

import { jobInput, TestServer, uuid } from "../fixture.js";

function cluster(logVersion: number) {
  const server = new TestServer();
  const upgrade = (self = 8) => server.apply("metaSet", { key: LOG_VERSIONS_KEY, value: { self } });
  upgrade(logVersion);
  const quotes = async (id: string, path = "db", more = {}) => {
    const EmbeddedTmpl = `A={{ with nomadVar "${path}" }}{{ .a }}{{ end }}`;
    const Tasks = [{ Name: "t", Driver: "mock_driver", Templates: [{ EmbeddedTmpl, DestPath: "e", Envvars: true }] }];
    const Job = jobInput(id, { TaskGroups: [{ Name: "g", Tasks }], ...more });
    expect(await server.ask("PUT", "/v1/jobs", { Job })).toMatchObject({
      status: 200,
      json: { Warnings: expect.not.stringContaining("Quotes") },
    });
    return (await server.ask("GET", `/v1/job/${id}`)).json.QuotesEnvValues === true;
  };
  return { server, upgrade, quotes };
}

test("a job from before the upgrade keeps its values in all later versions, and a new job gets them whole", async () => {
  const { server, upgrade, quotes } = cluster(7);
  expect(await quotes("old")).toBe(false);
  upgrade();
  expect(await quotes("old", "other", { QuotesEnvValues: true })).toBe(false);
  expect([await quotes("new"), await quotes("new")]).toEqual([true, true]);
  expect((await server.ask("GET", "/v1/job/new")).json.Version).toBe(0);
});

test("a new job reads a variable from before the upgrade as older jobs do, also after a write to it", async () => {
  const { server, quotes } = cluster(8);
  const write = (Path: string, logVersion: number) => {
    const variable = { Namespace: "default", Path, KeyID: "", Data: "", CreateTime: 0, ModifyTime: 0 };
    server.apply("variableSet", { variable, checkIndex: null, lockID: "" }, logVersion);
  };
  write("old", 7);
  write("old", 8);
  write("new", 8);
  expect([await quotes("a", "old"), await quotes("b", "new")]).toEqual([false, true]);
});

test.each([
  [NODE_FEATURES.join(), true],
  ["csi", false],
])("a new job gets whole values only if every node can give them: case %#", async (features, expected) => {
  const { server, quotes } = cluster(8);
  await server.addNode(uuid("a"), "ready", { Attributes: { "steppe.version": "0.2.0", "steppe.features": features } });
  expect(await quotes("web")).toBe(expected);
});
