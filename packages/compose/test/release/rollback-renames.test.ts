import { describe, expect, test } from "@jest/globals";

import { Cluster, database, web } from "./rollback-cluster.js";

test("after a rollback, `depends_on` has the present name of a renamed database", async () => {
  const cluster = await Cluster.after(
    [database(), web(1, "depends_on: [db]")],
    [database("pg"), web(2, "depends_on: [pg]")],
  );
  await cluster.rollBack();
  expect(cluster.versions[0].TaskGroups).toMatchObject([
    { Name: "pg" },
    { Name: "web", Tasks: [{ Config: { image: "app:1" } }], DependsOn: [{ Group: "pg" }] },
  ]);
});

describe("after a rollback beside a renamed database that has a dependency itself", () => {
  const pg = (needed: string) => database("pg").replace("{", `{ depends_on: [${needed}],`);
  const logs = web(1, "", "logs");

  async function dependenciesAfter(...latest: string[]) {
    const cluster = await Cluster.after([database(), logs, web(1, "depends_on: [db]")], [logs, ...latest]);
    await cluster.rollBack();
    const groups = cluster.versions[0].TaskGroups;
    return Object.fromEntries(groups.map(({ Name, DependsOn }) => [Name, (DependsOn ?? []).map(({ Group }) => Group)]));
  }

  test("`depends_on` has its present name", async () => {
    expect(await dependenciesAfter(pg("logs"), web(2, "depends_on: [pg]"))).toEqual({
      logs: [],
      pg: ["logs"],
      web: ["pg"],
    });
  });

  test("the old dependency is removed if it would close a cycle, which the servers refuse", async () => {
    expect(await dependenciesAfter(pg("web"), web(2))).toEqual({ logs: [], pg: ["web"], web: [] });
  });
});

test("a rollback across a reversed `depends_on` keeps the direction of the database that stays", async () => {
  const others = [web(1, "", "logs"), web(1, "depends_on: [db]", "worker")];
  const cluster = await Cluster.after(
    [database(), ...others, web(1, "depends_on: [db, logs]")],
    [database("db", 16).replace("{", "{ depends_on: [web],"), ...others, web(2)],
  );
  expect(await cluster.rollBack()).toBe("db=postgres:16 logs=app:1 web=app:1 worker=app:1");
  expect(cluster.versions[0].TaskGroups).toMatchObject([
    { Name: "db", DependsOn: [{ Group: "web" }] },
    { Name: "logs" },
    { Name: "web", DependsOn: [{ Group: "logs" }] },
    { Name: "worker", DependsOn: [{ Group: "db" }] },
  ]);
});
