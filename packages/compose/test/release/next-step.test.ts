// The decisions that need no passing of time. packages/sim/test/releases*.test.ts has whole releases, with failures.
import { describe, expect, test } from "@jest/globals";
import { canonicalizeJob, decodeJob } from "@steppe/structs";

import { nextStep, type Observed, rehearse } from "../../src/index.js";
import { judgeVersion } from "../../src/release/rollout.js";
import { successorOf } from "../../src/release/servers.js";
import { obstacleOf, Watch } from "../../src/release/watch.js";
import { clusterWith, DATA, database, DB, EMPTY, shop, wantedOf, web } from "./projects.js";

const redis = (config: string, more = "") =>
  `db: { image: redis, command: redis-server /a.conf, volumes: ["data:/data"], configs: [{ source: ${config}, target: /a.conf }], ${more} }`;
const onFailure = (action: string) => `deploy: { update_config: { failure_action: ${action} } }`;

async function plan(services: string[], observed: Observed, options = {}, Warnings = "") {
  const dryRun = () => Promise.resolve({ Warnings, FailedTGAllocs: null, Annotations: null });
  const { steps, notes } = await rehearse(wantedOf(services, options), observed, dryRun);
  const versions = steps.flatMap((step) => (step.kind === "register" && step.job.ID === "shop" ? [step.job] : []));
  return {
    steps: steps.flatMap((step) => ("summary" in step ? step.summary : [])),
    refusal: steps.find((step) => step.kind === "refuse")?.reason,
    said: notes.flatMap((note) => ("text" in note ? note.text : [])),
    state: steps.findLast((step) => step.kind === "saveState")?.state,
    first: versions[0],
    last: versions.at(-1)!,
    serversRevert: versions.map(({ TaskGroups }) => TaskGroups.some(({ Update }) => Update?.AutoRevert)),
  };
}

describe("what a node has found of a database", () => {
  const NEXT = database("db", "data", "", "15.1");
  function clusterWhere(fault: object, files = [[DB]]): Observed {
    const observed = clusterWith(files, { isStable: files.length === 1 });
    const [copy] = observed.jobs.get("shop")!.allocations;
    copy.TaskStates = {
      db: { StartedAt: "2026-01-01T00:00:00Z", DatabaseFault: { ...fault, JobVersion: copy.JobVersion } },
    };
    return observed;
  }

  test.each([
    [false, "postgres:15"],
    [true, undefined],
  ])("decides the revert of its image: with MayHaveUsedData %s to %s", (MayHaveUsedData, image) => {
    const main = clusterWhere({ Kind: "moved", Outcome: "stopped", MayHaveUsedData }, [[NEXT], [DB]]).jobs.get("shop")!;
    main.versions[0].ComposeRelease = { Released: ["db"] };
    expect(successorOf(main, undefined)?.job.TaskGroups[0].Tasks[0].Config.image).toBe(image);
  });

  test("lets a flag change an unchanged job, and nothing else does", async () => {
    const options = { allows: ["lost-writes"] };
    const reported = clusterWhere({ Kind: "unkept", Outcome: "reported" });
    expect((await plan([DB], clusterWith([[DB]]), options)).last.ComposeDatabases).toBeUndefined();
    expect((await plan([DB], reported)).last.ComposeDatabases).toBeUndefined();
    expect((await plan([DB], reported, options)).last.ComposeDatabases).toMatchObject({
      MayLose: true,
      MayMove: false,
    });
  });

  test("keeps a release from deleting its data, unless a run has allowed that before", async () => {
    const release = (Outcome: string) => plan([NEXT], clusterWhere({ Kind: "unkept", Outcome }));
    expect((await release("reported")).refusal).toMatch(/only in its container.*-allow lost-writes/);
    expect((await release("allowed")).last.ComposeDatabases).toEqual({
      MayMove: false,
      MayLose: false,
      Unkept: ["db"],
    });
  });
});

test("a release still knows what has found no node after a garbage collection", () => {
  const blocked = { Status: "blocked", ModifyIndex: 1141, FailedTGAllocs: { web: {} } };
  expect(obstacleOf({ evaluations: [{ Status: "complete", ModifyIndex: 796 }, blocked] })).toBe(blocked);
});

test("a release says why an old copy is slow to stop", () => {
  const main = clusterWith([[web("web", 2)], [web()]], { isStable: false }).jobs.get("shop")!;
  const TaskStates = { web: { State: "running", Events: [{ Type: "Killing", DisplayMessage: "Waiting 1m" }] } };
  Object.assign(main.allocations[0], { JobVersion: 0, DesiredStatus: "stop", NodeName: "m1", TaskStates });
  const own = {};
  const saidAt = (watchedMs: number): string[] => {
    const watch = Object.assign(new Watch("shop", "default", main, { watchedMs, own }), {
      release: { Released: ["web"] },
    });
    judgeVersion(watch, main.versions[0]);
    return watch.notes.map(({ text }) => text);
  };
  expect([0, 4999, 5000].map(saidAt)).toEqual([[], [], ["Waiting for an old copy to stop (web on m1: Waiting 1m)"]]);
});

test.each(["inner", "outer"])("a refusal names the copied file that sets the %s directory", async (config) => {
  expect((await plan([redis(config)], clusterWith([[redis("usual")]]))).refusal).toContain("The copied file /a.conf");
});

describe("the steps", () => {
  test("of a first plan name only the file's volumes", async () => {
    const first = async (service: string) => (await plan([service], EMPTY, { nodeID: "NODE_ID" })).steps.slice(0, -1);
    expect(await first(DB)).toEqual(['Create the volume "shop_data", empty, on a node that the first run chooses']);
    expect(await first(database("db", "/srv/db"))).toEqual(["Choose a node for the storage"]);
  });

  test("of a first run leave the servers no version to revert to", async () => {
    expect(await plan(shop(), EMPTY)).toMatchObject({
      steps: [
        'Create the volume "shop_data", empty, on node n1',
        "Starting what migrate needs: db (starts db)",
        'Run migrate as job "shop-migrate"',
        "Release the services (starts web)",
      ],
      serversRevert: [false, false],
    });
  });

  test.each([
    ["a new application", [DB, web("web", 2)], {}],
    ["a new image of the database", [database("db", "data", "", "15.1"), web("web", 2)], {}],
    ["a new service", [DB, web("web", 2), "worker: { image: worker }"], { Released: ["db", "web", "worker"] }],
    ["a pause", [database("db", "data", onFailure("pause"), "16"), web()], { PauseOnFailure: ["db"] }],
    ["a rollback", [database("db", "data", onFailure("rollback"), "16"), web()], { RollBackOnFailure: ["db"] }],
  ])("of %s have the servers revert services, and never the whole job", async (_name, services, expected) => {
    const { last, serversRevert } = await plan(services, clusterWith([[DB, web()]]));
    const usual = { Released: ["db", "web"], Leaving: [], DownBefore: [], PauseOnFailure: [], RollBackOnFailure: [] };
    expect([last.ComposeRelease, serversRevert]).toEqual([{ ...usual, ...expected }, [false]]);
  });

  test.each([
    [true, "end"],
    [false, "wait"],
  ])("with -detach, and servers that store the request to revert (%s), %s", (isStored, kind) => {
    const wanted = wantedOf([web("web", 2)], { detaches: true });
    const observed = clusterWith([[web()]]);
    const dryRun = { Warnings: "", FailedTGAllocs: null, Annotations: null };
    const { step, memory } = nextStep(wanted, observed, nextStep(wanted, observed).memory, { dryRun });
    const stored = canonicalizeJob(decodeJob({ ...step.job, ...(!isStored && { ComposeRelease: null }) }));
    observed.jobs.get("shop")!.versions.unshift({ ...stored, Version: 1, JobModifyIndex: 101 });
    expect(nextStep(wanted, observed, memory, { registeredIndex: 101 }).step.kind).toBe(kind);
  });

  test("of a rename remove the old service last, and say so first", async () => {
    const { steps, said } = await plan([web("site")], clusterWith([[web()]]));
    expect(steps).toEqual([
      "A domain moves, so web serves until its successor is healthy (starts site)",
      "Release the services (removes web)",
    ]);
    expect(said[0]).toBe("The file no longer has these, so the release removes them: web");
  });

  test("keep a renamed database's old name until its callers are released, also in a second run", async () => {
    const renamed = shop(2, database("sql", "data")).map((line) => line.replace("[db]", "[sql]"));
    const aliases = ({ TaskGroups }) => TaskGroups.find(({ Name }) => Name === "sql").Networks[0].Aliases ?? [];
    const afterFailedMigration = shop(1, database("sql", "data", "container_name: db")).map((line) =>
      line.replace("[db]", "[sql]"),
    );
    for (const before of [shop(), afterFailedMigration]) {
      const { first, last } = await plan(renamed, clusterWith([before]));
      expect([aliases(first), aliases(last)]).toEqual([["db"], []]);
    }
  });

  test("follow from the arguments alone, which stay as they are", () => {
    const [wanted, observed] = [wantedOf(shop(2)), clusterWith([shop()])];
    const { memory } = nextStep(wanted, observed);
    const copies = structuredClone([wanted, observed, memory]);
    expect(nextStep(wanted, observed, memory)).toEqual(nextStep(wanted, observed, memory));
    expect([wanted, observed, memory]).toEqual(copies);
  });
});

describe("the servers' revert", () => {
  /** The new version has started, and none of its services has become healthy. */
  async function failed(before: string[], after: string[]) {
    const main = clusterWith([after, before], { isStable: false }).jobs.get("shop")!;
    main.versions[0].ComposeRelease = (await plan(after, clusterWith([before]))).last.ComposeRelease;
    for (const each of main.allocations) each.TaskStates = { task: { StartedAt: "2026-01-01T00:00:00Z" } };
    return main;
  }
  const newDatabase = (more = "") => database("db", "data", more, "16");

  test.each([
    ["keeps a new database", [newDatabase(), web("web", 2)], "db", ["postgres:16", "app:1"]],
    ["takes it back on request", [newDatabase(onFailure("rollback")), web()], "db", ["postgres:15", "app:1"]],
    ["respects a pause", [newDatabase(onFailure("pause")), web("web", 2)], "db", undefined],
    ["ignores a new service", [DB, web("web", 2), "x: { image: x }"], "x", undefined],
    ["returns what a new service has replaced", [DB, "x: { image: x }"], "x", ["postgres:15", "app:1", "x"]],
  ])("%s", async (_name, after, group, images) => {
    const job = successorOf(await failed([DB, web()], after), [group])?.job;
    expect(job?.TaskGroups.map(({ Tasks }) => Tasks[0].Config.image)).toEqual(images);
    expect(job?.ComposeRelease).toBeUndefined();
  });

  test("removes a failed successor for a domain, and takes the other services back", async () => {
    const [before, after] = [
      [web(), "x: { image: old }"],
      [web("site", 2), "x: { image: new }"],
    ];
    const main = await failed(before, after);
    const { TaskGroups, ComposeRelease } = canonicalizeJob(decodeJob((await plan(after, clusterWith([before]))).first));
    Object.assign(main.versions[0], { TaskGroups, ComposeRelease });
    const images = successorOf(main, ["site"])?.job.TaskGroups.map(({ Tasks }) => Tasks[0].Config.image);
    expect(images).toEqual(["app:1", "old"]);
  });

  test("makes no cycle of a reversed dependency", async () => {
    const main = await failed([DB, "web: { image: app, depends_on: [db] }"], [newDatabase("depends_on: [web]"), web()]);
    const { job } = successorOf(main, undefined)!;
    expect(job.TaskGroups.map(({ DependsOn }) => DependsOn?.length ?? 0)).toEqual([1, 0]);
  });

  test("accepts a driver's configuration of any shape", async () => {
    const main = await failed([web()], [web("web", 2)]);
    Object.assign(main.versions[0].TaskGroups[0].Tasks[0].Config, { volumes: 1, mount: [null, { source: 1 }] });
    expect(successorOf(main, undefined)?.job.TaskGroups[0].Tasks[0].Config.image).toBe("app:1");
  });
});

describe("a run", () => {
  const open = database("db", "data", 'ports: ["5432:5432"]');
  const onPath = (name: string) => database(name, "/srv/data");
  const backup = (mode = "") => `backup: { image: backup, volumes: ["data:/data${mode}"] }`;
  const store = (name: string, more = "") => `${name}: { image: store, volumes: ["data:${DATA}"], ${more} }`;
  const notes = (more = "") => `notes: { image: notes, ${more} }`;
  const copy = (mode = "") => `web: { image: app, volumes: ["./test/release:/instance${mode}"] }`;

  test.each([
    ["shared-data", [store("db")], [store("db"), store("test")], {}, "two writers can destroy a database"],
    ["shared-data", [store("db")], [store("db", "scale: 2")], {}, "two copies of the database db"],
    ["public-port", [store("db")], [store("db", "ports: [5432]")], {}, "the port 5432 of the database db"],
    ["public-port", [web()], ["db: { image: cache, ports: [6379] }"], {}, "the port 6379 of the database db"],
    ["public-port", [web()], [notes("ports: [6379], command: sh -c 'redis-server --save 1 1'")], {}, "the port 6379"],
    ["lost-writes", ["notes: { image: unread }"], [notes()], {}, "what notes has in /data is only in its container"],
    ["lost-writes", [copy(":ro")], [copy()], {}, "what web writes to /instance"],
    ["lost-writes", [web()], [notes("deploy: { update_config: { order: start-first } }")], {}, "notes writes to /data"],
    ["lost-writes", [web()], ["x: { image: app, scale: 2, volumes: [/own] }"], {}, "what x writes to /own"],
    ["shared-data", [DB], [DB, database("reports", "same")], {}, "two writers can destroy a database"],
    ["shared-data", [DB], [DB, backup()], {}, "backup would write to shop_data"],
    ["shared-data", [onPath("db")], [onPath("db"), onPath("reports")], {}, "would write to /srv/data"],
    ["shared-data", [onPath("db")], [onPath("sql")], {}, "while db still writes to it"],
    ["unused-volume", [DB], [database("db", "other")], {}, "shop_other would replace shop_data"],
    ["unused-volume", [DB], [database("sql", "other")], {}, "shop_other would replace shop_data"],
    ["unused-volume", [backup()], ["backup: { image: backup }"], {}, "backup would lose the volume shop_data"],
    ["other-node", [DB], [DB], { nodeID: "n2" }, "last used its storage on node n1"],
    ["public-port", [DB], [open], {}, "the port 5432 of the database db"],
    ["public-port", [DB], [database("db", "data", "ports: [5432]")], {}, "the port 5432 of the database db"],
  ])("needs -allow %s (%#)", async (risk, before, after, options, text) => {
    const refused = await plan(after, clusterWith([before]), options);
    expect(refused).toMatchObject({ steps: [], refusal: expect.stringContaining(text) });
    expect(refused.refusal).toMatch(new RegExp(`add -allow ${risk}$`));
    expect((await plan(after, clusterWith([before]), { ...options, allows: [risk] })).refusal).toBeUndefined();
  });

  test.each([
    ["a second database with its own volume", [DB, database("reports", "other")]],
    ["a reader of the database's volume", [DB, backup(":ro")]],
    ["a client with a database's image", [DB, "dump: { image: store, command: pg_dump -U postgres, ports: [80] }"]],
    ["the port of an application with a VOLUME", [DB, notes("ports: [80]")]],
    ["a file of settings", [DB, 'web: { image: app, volumes: ["./package.json:/etc/app.json"] }']],
    ["a renamed database", [database("sql", "data")]],
    ["a private port", [database("db", "data", 'ports: ["5432:5432"], x-ports: private')]],
    ["a port that names all addresses", [database("db", "data", 'ports: ["0.0.0.0:5432:5432"]')]],
    ["both", [database("db", "data", 'ports: ["5432:5432", "0.0.0.0:5433:5432"], x-ports: private')]],
    ["the port of an application", [DB, 'web: { image: app, ports: ["80:80"] }']],
  ])("accepts %s", async (_name, services) => {
    expect((await plan(services, clusterWith([[DB]]))).refusal).toBeUndefined();
  });

  test.each(["running", "stopped", "purged"])("keeps the database of a %s project on its data", async (status) => {
    const observed = { ...clusterWith([[DB]]), state: (await plan([DB], EMPTY)).state };
    observed.jobs.get("shop")!.versions[0].Stop = status === "stopped";
    if (status === "purged") Object.assign(observed, { jobs: new Map(), nearJobs: [] });
    const moved = database("db", "data", `environment: [PGDATA=${DATA}/pgdata]`);
    for (const changed of [
      database("db", "other"),
      database("sql", "other", "", "16"),
      moved,
      store("db", "command: -D /pg"),
    ]) {
      const options = { allows: ["lost-writes"] };
      expect((await plan([changed], observed, options)).refusal).toMatch(/add -allow unused-volume$/);
      expect((await plan([changed], { ...observed, volumes: [] }, options)).refusal).toBeUndefined();
    }
    expect((await plan([DB], observed)).refusal).toBeUndefined();
  });

  test.each([
    ["named", [], "may be another project's"],
    ["pg", ["production"], 'which the job "production" uses'],
  ])("of a staging copy does not take the volume %s, until that was allowed once", async (volume, users, text) => {
    const volumes = [{ Name: "pg", NodeID: "n1", State: "ready" }];
    const [file, observed] = [[database("db", volume)], { ...EMPTY, volumes, dataUsers: new Map([["pg", users]]) }];
    expect((await plan(file, observed)).refusal).toContain(text);
    const { state } = await plan(file, observed, { allows: ["shared-data"] });
    expect((await plan(file, { ...observed, state })).refusal).toBeUndefined();
  });

  test("gives a database no directory at which nothing is mounted", async () => {
    for (const service of [redis("outer"), store("db", "command: -D /srv")])
      expect((await plan([service], EMPTY)).refusal).toMatch(/in \/srv, where nothing is mounted.*-allow lost-writes$/);
    for (const service of [redis("inner"), redis("outer", "tmpfs: /srv"), "db: { image: redis, command: --dir /tmp }"])
      expect((await plan([service], EMPTY)).refusal).toBeUndefined();
  });

  test("says that the node of its storage is ineligible", async () => {
    const nodes = [{ ID: "n1", Name: "one", SchedulingEligibility: "ineligible" }];
    expect((await plan([DB], { ...clusterWith([[DB]]), nodes })).said).toContain(
      "one is ineligible, so no new copy of db starts until you run `steppe node eligibility -enable n1`",
    );
  });

  test("does not begin while a move has stopped the project's database", async () => {
    const observed = { ...clusterWith([[DB]]), volumes: [{ Name: "shop_data", NodeID: "n1", State: "locked" }] };
    expect((await plan([DB, web()], observed)).refusal).toContain("a move is replacing the volume shop_data");
  });

  test("in a directory of the same name does not replace another project", async () => {
    const running = clusterWith([["web: { image: shop }", "billing: { image: billing }"]]);
    const options = { isNamedAfterDirectory: true };
    expect((await plan(["web: { image: blog }"], running, options)).refusal).toContain("runs only other services");
    expect((await plan(['web: { image: "shop:2" }'], running, options)).steps).toEqual([
      "Release the services (updates web; removes billing)",
    ]);
  });

  describe("that names other files than the last run", () => {
    const [SITE, WORKER] = ["site: { image: site, x-https: shop.example.com:80 }", "worker: { image: worker }"];
    function planAfter(recorded: string[], files: string[], services: string[], allows: string[] = []) {
      const observed = clusterWith([[SITE, WORKER]]);
      const state = { ...observed.state, files: JSON.stringify(recorded) };
      return plan(services, { ...observed, state }, { files, allows });
    }

    test.each([
      ["a forgotten file", ["a.yaml", "prod.yaml"], ["a.yaml"], [SITE], /from prod.yaml.*would remove worker/],
      ["a file with a tool", ["a.yaml"], ["tools.yaml"], ["tool: { image: tool }"], /would remove site, worker/],
      ["a file of that name", ["/a/a.yaml"], ["/a/tools/a.yaml"], ["tool: { image: tool }"], /from \/a\/a.yaml/],
      ["a file without the site", ["/a.yaml"], ["/tools.yaml"], [WORKER], /would remove site\./],
      ["a file with the site, in the repository", ["a.yaml"], ["web.yaml"], [SITE], /from a.yaml.*remove worker/],
      ["that file in a folder of the repository", ["a.yaml"], ["web/a.yaml"], [SITE], /from a.yaml.*remove worker/],
      ["that file in a folder below", ["/a/a.yaml"], ["/a/web/a.yaml"], [SITE], /from \/a\/a.yaml.*remove worker/],
      ["a file with the site beside the default one", ["/a/compose.yaml"], ["/a/web.yaml"], [SITE], /remove worker/],
      ["that file in a folder above", ["/a/prod/a.yaml"], ["/a/a.yaml"], [SITE], /remove worker/],
      [
        "a file without the site, after 0.2.0",
        [],
        ["tools.yaml"],
        [WORKER],
        /not keep the project's site.*remove site/,
      ],
    ])("is refused for %s", async (_, recorded, files, services, reason) => {
      expect((await planAfter(recorded, files, services)).refusal).toMatch(reason);
      const allowed = await planAfter(recorded, files, services, ["missing-file"]);
      expect([allowed.refusal, allowed.state?.files]).toEqual([undefined, JSON.stringify(files)]);
    });

    test("is refused for a forgotten file after a stop, and a file that has lost a service says so", async () => {
      const observed = clusterWith([[SITE, WORKER]]);
      Object.assign(observed.jobs.get("shop").versions[0], { Stop: true });
      const files = ["a.yaml", "prod.yaml"];
      const stopped = { ...observed, state: { ...observed.state, files: JSON.stringify(files) } };
      expect((await plan([SITE], stopped, { files: ["a.yaml"] })).refusal).toMatch(/prod.yaml.*would remove worker/);
      expect((await plan([SITE], stopped, { files })).said.join()).toContain("the release removes them: worker");
    });

    test.each([
      ["removes nothing", ["a.yaml", "prod.yaml"], ["a.yaml"], [SITE, WORKER]],
      ["adds a file", ["a.yaml"], ["a.yaml", "prod.yaml"], [SITE]],
      ["is in another checkout", ["/ci/a.yaml", "/ci/prod.yaml"], ["/me/a.yaml", "/me/prod.yaml"], [SITE]],
      ["has renamed the only file", ["/a/v1.yaml"], ["/a/v2.yaml"], [SITE]],
      ["has another default name", ["/a/docker-compose.yml"], ["/a/compose.yaml"], [SITE]],
      ["is in a copy of the repository", ["a.yaml"], ["/tmp/copy/a.yaml"], [SITE]],
      ["is in a folder with a longer name", ["/shop/a.yaml"], ["/shop-2/a.yaml"], [SITE]],
      ["keeps the site of a release without that record", [], ["a.yaml"], [SITE]],
    ])("goes on if it %s", async (_, recorded, files, services) => {
      expect((await planAfter(recorded, files, services)).refusal).toBeUndefined();
    });
  });

  describe("of a project from 0.2.0", () => {
    const shared = '1 warning:\n\n* the job "staging" also has shop.example.com: the instances of both share';

    test.each([
      ["a migration", shop()],
      ["a public database", [open]],
      ["a writable copy", [copy()]],
      ["a VOLUME for each copy", [notes("scale: 2")]],
      ["two writers", [DB, backup()]],
      ["a shared domain", [web()]],
    ])("with %s registers the version that it has", async (_name, services) => {
      const observed = clusterWith([services]);
      const warnings = services[0] === web() ? shared : "";
      const { last, refusal, serversRevert } = await plan(services, observed, {}, warnings);
      expect({ refusal, serversRevert }).toEqual({ refusal: undefined, serversRevert: [true] });
      expect(canonicalizeJob(decodeJob(last)).TaskGroups).toEqual(observed.jobs.get("shop")!.versions[0].TaskGroups);
    });

    const inner = `environment: [PGDATA=${DATA}/pgdata]`;
    const mysql = (more = "") => `db: { image: mysql, volumes: ["data:/var/lib/mysql"], ${more} }`;

    test.each([
      ["a new PGDATA", DB, database("db", "data", inner)],
      ["a removed PGDATA", database("db", "data", inner), DB],
      ["a new PGDATA and name", DB, database("sql", "data", inner)],
      ["a new PGDATA in a path of the node", onPath("db"), database("db", "/srv/data", inner)],
      ["another path of the node", onPath("db"), database("db", "/srv/other")],
      ["a new PGDATA in a team's image", store("db").replace("store", '"store:1"'), store("db", inner)],
      ["an image with another PGDATA", store("db"), store("db").replace("store", '"store:3"')],
      ["the same after an unread image", ...['"store:1"', '"store:3"'].map((tag) => store("db").replace("store", tag))],
      [
        "a new major version",
        ...[18, 19].map((tag) => `db: { image: "postgres:${tag}", volumes: ["data:/var/lib/postgresql"] }`),
      ],
      [
        "another working directory",
        ...["/data", "/tmp"].map((path) => `db: { image: redis, volumes: ["data:/data"], working_dir: ${path} }`),
      ],
      ["a PGDATA outside the volume", store("db"), store("db", "environment: [PGDATA=/pg]")],
      ["a directory in a configuration file", redis("usual"), redis("inner")],
      ["its removal from that file", redis("inner"), redis("usual")],
      ["a directory outside the volume in that file", redis("usual"), redis("outer")],
      ["a directory in the command", mysql(), mysql("command: --datadir=/var/lib/mysql/new --password=x")],
    ])("is refused with %s, although there is no record", async (_name, before, after) => {
      expect((await plan([after], clusterWith([[before]]))).refusal).toMatch(/start empty.*-allow unused-volume$/m);
      for (const same of [before, after]) expect((await plan([same], clusterWith([[same]]))).refusal).toBeUndefined();
    });

    test("that was purged needs a confirmation of a directory within the volume", async () => {
      const purged = { ...clusterWith([[DB]]), jobs: new Map(), nearJobs: [] };
      expect((await plan([database("db", "data", inner)], purged)).refusal).toContain("no record says");
      expect((await plan([DB], purged)).refusal).toBeUndefined();
    });

    test("takes from the servers a revert to the version with only the database", async () => {
      const { steps, serversRevert } = await plan(shop(), clusterWith([shop(), [DB]], { isStable: false }));
      expect([steps.at(-1), serversRevert]).toEqual(["Release the services (no service changes)", [false]]);
    });
  });
});
