import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { consulEndpointEntries } from "../../../packages/consul/src/endpoints/index.js";
import { TestConsul } from "../../../packages/consul/test/fixture.js";
import { checkReadBack, OBJECT_KINDS, prepareObjects, type Send } from "../../support/peers/consul-objects.js";

/**
 * Endpoints whose body is no object to be read back. Keys, events, coordinates and the mesh's authority
 * have tests of their own.
 */
const OTHER_BODIES = [
  "writeKey",
  "transact",
  "fireEvent",
  "updateCoordinate",
  "deregisterEntity",
  "setAgentToken",
  "importConsulObjects",
  "bootstrapConsulAcl",
  "cloneConsulToken",
  "loginConsul",
  "beginConsulOidc",
  "completeConsulOidc",
  "authorizeConnection",
  "configureMeshAuthority",
];

let consul: TestConsul;
let root: string;

const send: Send = async (line, body) => {
  const [method, path] = line.split(" ");
  const { status, text } = await consul.ask(method, path, body, root);
  if (status !== 200) throw new Error(`${line}: ${status} ${text}`);
  return text === "" ? undefined : JSON.parse(text);
};

beforeAll(async () => {
  consul = new TestConsul({ acl: true });
  root = (await consul.json<{ SecretID: string }>("PUT", "/v1/acl/bootstrap")).SecretID;
  await prepareObjects(send, { newer: true });
});
afterAll(() => consul.stop());

test("every endpoint that takes a body is covered", () => {
  const writers = consulEndpointEntries.filter(([, row]) => row.body !== undefined && !("reason" in row));
  const covered = new Set([...OBJECT_KINDS.flatMap(({ endpoints }) => endpoints), ...OTHER_BODIES]);
  expect([...covered].sort()).toEqual(writers.map(([name]) => name).sort());
});

test.each(OBJECT_KINDS)("$name: what is written is what is read back", async (kind) => {
  await checkReadBack(send, kind, { newer: true, runs: 25 });
});
