import { expect, test } from "@jest/globals";
import { LOG_VERSIONS_KEY } from "@steppe/peers";
import { LOG_VERSION } from "@steppe/state";
import { NODE_FEATURES } from "@steppe/structs";

import { textResponse } from "../../../../pipeline/src/messages/response.js";
import { TestServer, uuid } from "../fixture.js";
import { addWorker } from "../scheduling.js";

const DOCKER = { docker: { Detected: true, Healthy: true } };
const PULL = { JobID: "shop", TaskGroup: "web", Image: "app:1" };
const IMAGE = {
  ID: "sha256:1",
  Digest: "",
  Created: "",
  Volumes: [],
  Program: "",
  Healthcheck: null,
  IsPulled: true,
  Warning: "",
};

async function cluster(logVersion = LOG_VERSION) {
  const serve = ({ Name }) =>
    Name === "away"
      ? Promise.reject(new Error("no route"))
      : Promise.resolve(textResponse(200, JSON.stringify({ Status: "present", Image: IMAGE })));
  const server = new TestServer(undefined, { context: { nodeAgents: { serve } } });
  server.apply("metaSet", { key: LOG_VERSIONS_KEY, value: { self: logVersion } });
  const Attributes = { "steppe.features": NODE_FEATURES.join() };
  const nodes = { new: {}, away: {}, old: { Attributes: {} }, plain: { Drivers: {} }, gpu: { NodePool: "gpu" } };
  for (const [index, [Name, fields]] of Object.entries(nodes).entries())
    await addWorker(server, uuid("abcde"[index]), { Name, Attributes, Drivers: DOCKER, ...fields });
  return server;
}

const statusesOf = ({ json }) => Object.fromEntries(json.Nodes.map(({ NodeName, Status }) => [NodeName, Status]));

test("an image is pulled on the nodes that can run the group", async () => {
  const server = await cluster();
  const all = await server.ask("PUT", "/v1/images/pull", PULL);
  expect(statusesOf(all)).toEqual({ new: "present", away: "unreachable", old: "outdated" });
  const Constraints = [{ LTarget: "${node.unique.name}", RTarget: "new", Operand: "=" }];
  expect(statusesOf(await server.ask("PUT", "/v1/images/pull", { ...PULL, Constraints }))).toEqual({ new: "present" });
});

test("an ineligible node with a copy is asked only if no other node can take the new one", async () => {
  const server = await cluster();
  const pull = { ...PULL, TaskGroup: "g" };
  const TaskGroups = [{ Name: "g", Tasks: [{ Name: "web", Driver: "docker", Config: { image: "app:0" } }] }];
  await server.ask("PUT", "/v1/jobs", { Job: { ID: "shop", TaskGroups } });
  server.place(server.state.get("jobs", "default\0shop"), uuid("1"), uuid("a"));
  await server.ask("PUT", `/v1/node/${uuid("a")}/eligibility`, { Eligibility: "ineligible" });
  expect(Object.keys(statusesOf(await server.ask("PUT", "/v1/images/pull", pull)))).toEqual(["away", "old"]);
  const Constraints = [{ LTarget: "${node.unique.name}", RTarget: "new", Operand: "=" }];
  expect(statusesOf(await server.ask("PUT", "/v1/images/pull", { ...pull, Constraints }))).toEqual({ new: "present" });
});

test("a nearly full node is asked only if it may get a copy, or no other node can", async () => {
  const server = await cluster();
  const Attributes = { "steppe.features": NODE_FEATURES.join(), "unique.storage.low": "/var/lib/docker" };
  await addWorker(server, uuid("f"), { Name: "full", Attributes, Drivers: DOCKER });
  const asked = async (fields = {}) =>
    Object.keys(statusesOf(await server.ask("PUT", "/v1/images/pull", { ...PULL, TaskGroup: "g", ...fields })));
  expect(await asked()).toEqual(["new", "away", "old"]);
  const Constraints = [{ LTarget: "${node.unique.name}", RTarget: "full", Operand: "=" }];
  expect(await asked({ Constraints })).toEqual(["full"]);
  const TaskGroups = [{ Name: "g", Tasks: [{ Name: "web", Driver: "docker", Config: { image: "app:0" } }] }];
  await server.ask("PUT", "/v1/jobs", { Job: { ID: "shop", TaskGroups } });
  server.place(server.state.get("jobs", "default\0shop"), uuid("1"), uuid("f"));
  expect(await asked()).toContain("full");
});

test("no node is asked while a server would refuse a job with a digest", async () => {
  const response = await (await cluster(7)).ask("PUT", "/v1/images/pull", PULL);
  expect(Object.values(statusesOf(response))).toEqual(["outdated", "outdated", "outdated"]);
});

test("a pull is refused without an image, and in a namespace that may run no containers", async () => {
  const server = await cluster();
  for (const fields of [{ Image: "" }, { Policy: "daily" }, { JobID: "" }])
    expect((await server.ask("PUT", "/v1/images/pull", { ...PULL, ...fields })).status).toBe(400);
  await server.ask("PUT", "/v1/namespace/team", { Name: "team", Capabilities: { DisabledTaskDrivers: ["docker"] } });
  expect((await server.ask("PUT", "/v1/images/pull?namespace=team", PULL)).text).toMatch(/"docker".* not allowed/);
});
