import { expect, test } from "@jest/globals";

import { TestServer } from "../fixture.js";

test("stops and starts do not push a project's earlier release out of its versions", async () => {
  const server = new TestServer();
  const run = (image: string) => {
    const TaskGroups = [{ Name: "web", Tasks: [{ Name: "web", Driver: "docker", Config: { image } }] }];
    return server.ask("PUT", "/v1/jobs", { Job: { ID: "shop", Meta: { compose_project: "shop" }, TaskGroups } });
  };
  await run("shop:1");
  for (let round = 0; round < 8; round++) {
    await run("shop:2");
    await server.ask("DELETE", "/v1/job/shop");
  }
  const { Versions } = JSON.parse((await server.ask("GET", "/v1/job/shop/versions")).text);
  expect(Versions).toHaveLength(7);
  expect(Versions.at(-1).TaskGroups[0].Tasks[0].Config.image).toBe("shop:1");
});

test("a repeated stop leaves the project's job as it is, and still evaluates it", async () => {
  const server = new TestServer();
  const TaskGroups = [{ Name: "web", Tasks: [{ Name: "web", Driver: "docker", Config: { image: "shop:1" } }] }];
  await server.ask("PUT", "/v1/jobs", { Job: { ID: "shop", Meta: { compose_project: "shop" }, TaskGroups } });
  const { JobModifyIndex } = (await server.ask("DELETE", "/v1/job/shop")).json;
  const repeated = (await server.ask("DELETE", "/v1/job/shop")).json;
  expect((await server.get(`/v1/evaluation/${repeated.EvalID}`)).json).toMatchObject({ JobID: "shop", JobModifyIndex });
  const { Versions } = (await server.get("/v1/job/shop/versions")).json;
  expect(Versions).toMatchObject([{ Stop: true, JobModifyIndex }, { Version: 0 }]);
  await server.ask("DELETE", "/v1/job/shop?purge=true");
  expect((await server.get("/v1/job/shop")).status).toBe(404);
});
