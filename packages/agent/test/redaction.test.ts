import { expect, jest, test } from "@jest/globals";
import { decode, TaskSchema } from "@steppe/structs";

import { followLog } from "../src/logging/log-stream.js";
import { createLogger } from "../src/logging/logger.js";
import { withoutSecrets } from "../src/logging/redaction.js";

test("a dump hides all secrets and mount flags of a CSI volume, whatever their names", () => {
  const volume = (value: string) => ({
    ID: "data",
    Secrets: { userKey: value, accessKey: value },
    MountOptions: { FSType: "cifs", MountFlags: [value] },
  });
  expect(withoutSecrets({ volume: volume("password=marker") })).toEqual({ volume: volume("redacted") });
});

test("a dump shows a task's secret blocks, which only say where a secret is", () => {
  const task = (value: string) =>
    decode(TaskSchema, {
      Env: { A: value },
      Secrets: [{ Name: "db", Provider: "nomad", Path: "nomad/jobs/web", Config: { a: value }, Env: { A: value } }],
    });
  expect(withoutSecrets(task("marker"))).toEqual(task("redacted"));
});

test.each<[string, (value: string) => object]>([
  ["a host's token hash, which is its node's secret", (TokenHash) => ({ host: { ID: "h", TokenHash } })],
  ["an artifact's URL", (GetterSource) => ({ GetterSource, RelativeDest: "local" })],
  ["a lock's ID, but not a session's", (ID) => [{ Lock: { ID } }, { lockID: ID }, { ID: "s", LockDelay: 0 }]],
  ["a key's value, but no other", (value) => [{ value, flags: "0" }, { Value: value, Flags: "0" }, { Value: "dc1" }]],
  [
    "the secrets in a driver's configuration",
    (a) => ({ Config: { image: "i", auth: [{ password: a }], secrets: [a] } }),
  ],
  ["the content of work and of engines", (a) => ({ taskPayload: { a }, taskIOs: [{ a }], launchEnvVariables: [a] })],
  ["the headers in a config entry", (a) => ({ Entry: { Headers: { a }, Header: [{ Exact: a }] } })],
])("a dump hides %s", (_, value) => expect(withoutSecrets(value("marker"))).toEqual(value("redacted")));

test("the log hides the marked fields of an object, and does not change the object", () => {
  const { format } = createLogger({ logLevel: "OFF", logJson: true });
  const node = Object.freeze({ ID: "n", SecretID: "marker" });
  const line = format.transform({ level: "error", message: "m", node, secretID: "marker" })[Symbol.for("message")];
  expect(JSON.parse(line)).toMatchObject({
    message: "m",
    node: { ID: "n", SecretID: "redacted" },
    secretID: "redacted",
  });
});

test("the log does not read the fields of a line that nobody follows", () => {
  const logger = createLogger({ logLevel: "OFF", logJson: true });
  const toJSON = jest.fn();
  logger.debug("m", { field: { toJSON } });
  expect(toJSON).not.toHaveBeenCalled();
  const follower = followLog(logger, { level: "debug", format: "json" });
  logger.debug("m", { field: { toJSON } });
  follower.destroy();
  expect(toJSON).toHaveBeenCalled();
});
