import { describe, expect, test } from "@jest/globals";
import { validateJob, writtenPlaces } from "@steppe/structs";

import {
  jobsOf,
  nextStep,
  oldValueRisks,
  oneOffJob,
  planRollback,
  releasesOf,
  selectServices,
} from "../../src/index.js";
import { clusterWith } from "./projects.js";
import { Cluster, database, FILES, nightly, stored, wantedOf, web } from "./rollback-cluster.js";

test.each([
  ["changed", [web(3), nightly(3)], /^report=app:1 web=app:1$/],
  ["added", [web(3), nightly(3), web(3, 'x-schedule: "@daily"', "mail")], /^report=app:1 web=app:1$/],
  ["removed", [web(3)], /is no longer kept.*add -keep report$/],
])("a rollback to a revert whose own release has been dropped, with a schedule %s since", async (_, last, outcome) => {
  const cluster = await Cluster.after([web(1), nightly(1)]);
  const [good] = cluster.versions;
  const [failed] = (await Cluster.after([web(1), nightly(1)], [web(2), nightly(2)])).versions;
  cluster.register(failed);
  cluster.versions[0].Stable = false;
  cluster.register({ ...good, ComposeRelease: undefined });
  await cluster.release(wantedOf(last));
  cluster.versions.pop();
  expect(await cluster.rollBack()).toMatch(outcome);
});

test.each([
  ["only a database", [database()]],
  ["no service with a domain", [database(), web(1, "", "worker")]],
])("a rollback to a release with %s has to name it", async (_, first) => {
  const cluster = await Cluster.after(first, [...first, web(1, 'x-https: "shop.example.com:80"')]);
  expect(await cluster.rollBack()).toMatch(/^release 0 lacks web, so the site would be down/);
  expect(await cluster.rollBack({ version: 0 })).not.toMatch(/web/);
});

test("repeating a rollback that has ended while it moved a domain back finishes it", async () => {
  const DOMAIN = 'x-https: "shop.example.com:80"';
  const cluster = await Cluster.after([web(1, DOMAIN)], [web(2), web(2, DOMAIN, "api")]);
  await cluster.rollBack();
  cluster.versions.shift();
  expect(cluster.versions[0].ComposeRelease).toMatchObject({ IsPartial: true, IsRollback: true });
  expect(await cluster.rollBack()).toBe("web=app:1");
});

describe("a rollback of a service that was scaled to 0", () => {
  function scale(cluster: Cluster, Count: number, fields = {}): void {
    const [job] = cluster.versions;
    cluster.register({ ...job, ...fields, TaskGroups: job.TaskGroups.map((group) => ({ ...group, Count })) });
  }

  async function scaledDown({ isRequestReverted = false } = {}): Promise<Cluster> {
    const cluster = await Cluster.after([web(1)], [web(2)]);
    scale(cluster, 0);
    if (!isRequestReverted) return cluster;
    scale(cluster, 1);
    cluster.versions[0].Stable = false;
    scale(cluster, 0, { ComposeRelease: undefined });
    return cluster;
  }

  const linesOf = (cluster: Cluster, request = {}) => {
    const plan = planRollback({ project: "shop", keeps: [], allowsOldImage: false, ...request }, cluster);
    return "refusal" in plan ? plan.refusal : plan.lines;
  };
  const STAYS = "web stays at 0 copies. `steppe job scale shop web 1` starts it with app:1";

  test("says that it stays so, and how to start it, also when repeated", async () => {
    const cluster = await scaledDown();
    expect(linesOf(cluster)).toEqual([STAYS]);
    expect([await cluster.rollBack(), cluster.versions[0].TaskGroups[0].Count]).toEqual(["web=app:1", 0]);
    expect(linesOf(cluster)).toEqual([STAYS]);
  });

  test.each([[{ version: 0 }], [{}]])("starts it if a request for a copy was reverted: %j", async (request) => {
    const cluster = await scaledDown({ isRequestReverted: true });
    expect(linesOf(cluster, request)).toEqual(["web returns to app:1, with a count of 1 instead of 0"]);
    expect([await cluster.rollBack(request), cluster.versions[0].TaskGroups[0].Count]).toEqual(["web=app:1", 1]);
  });

  test("does not start it if 0 was requested after that revert", async () => {
    const cluster = await scaledDown({ isRequestReverted: true });
    scale(cluster, 0);
    expect(linesOf(cluster, { version: 0 })).toEqual([STAYS]);
  });
});

describe("a rollback", () => {
  const ASKS = `${FILES}, deploy: { update_config: { failure_action: rollback } }`;
  test.each([
    ["a newer database", [database(), web(1)], [database("db", 16), web(2)], /^db=postgres:16 web=app:1$/],
    ["only a database", [database(), web(1)], [database("db", 16), web(1)], /^only db differs/],
    [
      "a renamed database",
      [database(), web(1, "depends_on: [db]")],
      [database("pg", 16), web(2)],
      /^pg=postgres:16 web=app:1$/,
    ],
    ["a new database", [web(1)], [database(), web(2)], /^db=postgres:15 web=app:1$/],
    ["a removed database", [database(), web(1)], [web(2)], /^db would start a database/],
    ["a renamed service", [web(1)], [web(2, "", "api")], /^web=app:1$/],
    ["a service with storage", [web(1, FILES)], [web(2, FILES)], /add -allow old-image/],
    ["one that asks for it", [web(1, ASKS)], [web(2, ASKS)], /^web=app:1$/],
    ["a new volume", [web(1)], [web(2, FILES)], /other storage/],
    ["a new schedule", [web(1)], [web(2), nightly(2)], /^web=app:1$/],
    ["a removed schedule", [web(1), nightly(1)], [web(2)], /is no longer kept.*add -keep report$/],
    ["a schedule's new volume", [web(1), nightly(1)], [web(2), nightly(2, FILES)], /^report would write to other/],
    ["a schedule with storage", [web(1), nightly(1, FILES)], [web(2), nightly(2, FILES)], /add -allow old-image/],
    ["only a schedule", [web(1), nightly(1)], [web(1), nightly(2)], /^report=app:1 web=app:1$/],
  ])("after %s", async (_name, first, second, outcome) => {
    expect(await (await Cluster.after(first, second)).rollBack()).toMatch(outcome);
  });

  test.each([
    [[nightly(1)], [], "web=app:1"],
    [[nightly(1)], [nightly(2)], "report=app:2 web=app:1"],
    [[], [nightly(2)], "report=app:2 web=app:1"],
  ])("leaves a schedule that -keep names: %j, then %j", async (first, second, images) => {
    const cluster = await Cluster.after([web(1), ...first], [web(2), ...second]);
    expect([await cluster.rollBack({ keeps: ["report"] }), await cluster.rollBack()]).toEqual([images, images]);
  });

  test("passes over a scaling, keeps the copies, and goes further only on request", async () => {
    const cluster = await Cluster.after([web(1)], [web(2)], [web(3)], [web(3, "scale: 3")]);
    expect(releasesOf(cluster.versions).map(({ isScaling }) => isScaling)).toEqual([true, false, false, false]);
    expect([await cluster.rollBack(), await cluster.rollBack()]).toEqual(["web=app:2", "web=app:2"]);
    expect(await cluster.rollBack({ version: 0 })).toBe("web=app:1");
    expect(cluster.versions[0]).toMatchObject({ TaskGroups: [{ Count: 3 }], ComposeRelease: { Released: ["web"] } });
    expect(cluster.versions[0].ComposeRelease.PauseOnFailure ?? []).toEqual([]);
  });

  test("says that a release which the user names has failed", async () => {
    const cluster = await Cluster.after([web(1)], [web(2)], [web(3)]);
    cluster.versions[1].Stable = false;
    const linesOf = (version: number) =>
      planRollback({ project: "shop", keeps: [], allowsOldImage: false, version }, cluster).lines;
    expect(linesOf(1)).toEqual(["Release 1 has never been healthy", "web returns to app:2"]);
    expect(linesOf(0)).toEqual(["web returns to app:1"]);
  });

  test("stays on the node that has the storage now", async () => {
    const cluster = await Cluster.after([web(1, FILES)]);
    await cluster.release(wantedOf([web(2, FILES)], "n2"));
    expect(await cluster.rollBack({ allowsOldImage: true })).toBe("web=app:1");
    expect(cluster.versions[0].TaskGroups[0].Constraints[0]).toMatchObject({ RTarget: "n2" });
  });

  test("takes no step before a migration for a release, and does not answer a failed release", async () => {
    const after = "depends_on: { migrate: { condition: service_completed_successfully } }";
    const shop = (tag: number) => [database(), web(tag, "depends_on: [db]", "migrate"), web(tag, after)];
    const cluster = await Cluster.after(shop(1), shop(2));
    expect(releasesOf(cluster.versions).map(({ version }) => version.Version)).toEqual([2, 1]);
    expect(await cluster.rollBack({ version: 0 })).toMatch(/^there is no release 0/);
    cluster.register(wantedOf(shop(3)).translation.oneShots[0].job);
    expect(await cluster.rollBack()).toMatch(/^the last release has ended at "shop-migrate"/);
    await cluster.release(wantedOf(shop(4)));
    cluster.versions[0].Stable = false;
    cluster.register({ ...cluster.versions[1], ComposeRelease: undefined });
    expect(await cluster.rollBack()).toMatch(/^release 3 has failed, and was reverted already/);
    await cluster.release(wantedOf(shop(5)));
    expect(await cluster.rollBack()).toBe("db=postgres:15 migrate=app:5 web=app:2");
  });
});

test.each([
  ['x-https: "shop.example.com:80"', /version 2 runs\. Not verified, for lack of a `healthcheck`: web\. /],
  ["healthcheck: { test: login }", /version 2 is healthy$/],
])("a rollback claims what it has verified: %s", (settings, text) => {
  const observed = clusterWith([1, 2, 1].map((tag) => [database(), web(tag, settings)]));
  const { wanted } = planRollback({ project: "shop", version: 0, keeps: [], allowsOldImage: false }, observed);
  let decision = nextStep(wanted, observed);
  const response = { dryRun: { Warnings: "" }, registeredIndex: 100 };
  while (["dryRun", "register"].includes(decision.step.kind))
    decision = nextStep(wanted, observed, decision.memory, response);
  expect([decision.step, decision.notes.at(-1).text]).toEqual([{ kind: "end", code: 0 }, expect.stringMatching(text)]);
});

describe("a rollback after a password has changed", () => {
  /** Releases the file twice, with these passwords and a new tag, and returns the risks of going back. */
  async function risksOf(file: (tag: number) => string[], passwords: string[]): Promise<string> {
    const cluster = new Cluster();
    const releases = passwords.map((PASSWORD, at) =>
      wantedOf(file(at + 1), "n1", { PASSWORD, ESCAPED: encodeURIComponent(PASSWORD) }),
    );
    for (const release of releases) await cluster.release(release);
    const values = releases.flatMap(({ translation }) => jobsOf(translation).flatMap(({ variables }) => variables));
    const plan = planRollback({ project: "shop", keeps: [], allowsOldImage: false }, { jobs: cluster.jobs, values });
    const current = [...cluster.jobs.values()].flatMap(({ versions }) => versions[0].TaskGroups);
    const wanted = jobsOf(plan.wanted.translation).flatMap(({ job }) => job.TaskGroups);
    return oldValueRisks({ target: plan.target.TaskGroups, current, wanted, values }).join("\n");
  }

  const postgres = (settings: string, name = "db") =>
    `${name}: { image: "postgres:15", volumes: ["data:/var/lib/postgresql/data"], ${settings} }`;
  const IN_VARIABLE = 'environment: { POSTGRES_PASSWORD: "${PASSWORD}" }';
  const IN_FILE = "secrets: [password], environment: { POSTGRES_PASSWORD_FILE: /run/secrets/password }";
  const IN_URL = 'environment: { URL: "postgres://postgres:${ESCAPED}@db" }';
  const REDIS = 'db: { image: "redis:7", command: "redis-server --requirepass ${PASSWORD}" }';

  test.each([
    [
      "in a URL",
      (tag) => [postgres(IN_VARIABLE), web(tag, IN_URL)],
      /^web would get .*: URL\ndb keeps .*: POSTGRES_PASSWORD\n/,
    ],
    ["in a secret", (tag) => [postgres(IN_FILE), web(tag, IN_FILE)], /^web would get .*: \/run\/secrets\/password\n/],
    ["of Redis", (tag) => [REDIS, web(tag, IN_URL)], /^web would get .*: URL\ndb keeps .*: its command/],
    ["in a schedule", (tag) => [postgres(IN_VARIABLE), web(tag), nightly(tag, IN_URL)], /^report would get/],
    [
      "of a renamed database",
      (tag) => [postgres(IN_VARIABLE, `db${tag}`), web(tag, IN_URL)],
      /^web would get .*: URL\ndb1 keeps .*: POSTGRES_PASSWORD/m,
    ],
    ["that may be in an image", (tag) => [postgres(IN_VARIABLE), web(tag)], /^db keeps newer values/],
    [
      "of a database outside the project",
      (tag) => [web(tag, IN_VARIABLE, "api"), web(tag, IN_URL)],
      /^api would get old values: POSTGRES_PASSWORD\nweb would get old values: URL/,
    ],
    ["of a renamed service", (tag) => [web(tag, IN_URL, `web${tag}`)], /^web1 would get old values: URL/],
    ["of a schedule alone", (tag) => [web(tag), nightly(tag, IN_URL)], /^report would get old values: URL/],
    [
      "under any name",
      (tag) => [postgres(IN_VARIABLE), web(tag, `environment: { LOGIN: "app \${PASSWORD}" }`)],
      /^web would get old values: LOGIN/,
    ],
  ])("%s", async (_name, file, risk) => {
    const risks = await risksOf(file, ["old/secret", "new/secret"]);
    expect(risks).toMatch(risk);
    expect(risks).not.toMatch(/(old|new).{1,3}secret/);
    expect(await risksOf(file, ["old/secret", "old/secret"])).toBe("");
  });

  test("in a service that was removed, unless another still has the value", async () => {
    const file = (more: string) => (tag) => [
      postgres(IN_VARIABLE),
      web(tag, more),
      ...(tag === 1 ? [web(tag, IN_URL, "worker")] : []),
    ];
    expect(await risksOf(file(""), ["old", "new"])).toMatch(/^worker would get old values: URL/);
    expect(await risksOf(file(IN_URL), ["old", "old"])).toBe("");
  });

  test("from one that is also the user's name", async () => {
    const without = 'environment: { URL: "postgres://postgres@db" }';
    expect(await risksOf((tag) => [postgres(IN_VARIABLE), web(tag, IN_URL)], ["postgres", "new"])).toMatch(/^web/);
    expect(await risksOf((tag) => [postgres(IN_VARIABLE), web(tag, without)], ["postgres", "new"])).not.toContain(
      "web would",
    );
  });
});

describe("the release of some services", () => {
  const shop = (tag: number) => [database("db", 14 + tag), web(tag, "depends_on: [db]"), nightly(tag)];
  function only(file: string[], ...names: string[]) {
    const wanted = wantedOf(file);
    return { ...wanted, translation: selectServices(wanted.translation, names) };
  }

  test.each([
    ["web", "db=postgres:15 old=app:1 report=app:1 web=app:2"],
    ["report", "db=postgres:15 old=app:1 report=app:2 web=app:1"],
  ])("changes only %s, removes nothing, and can be rolled back", async (name, images) => {
    const cluster = await Cluster.after([...shop(1), web(1, "", "old")]);
    const before = cluster.images;
    await cluster.release(only([...shop(2), web(2, "", "new")], name));
    expect(cluster.images).toBe(images);
    expect(cluster.versions[0].TaskGroups.slice(0, 2)).toEqual(cluster.versions[1].TaskGroups.slice(0, 2));
    expect(cluster.versions[0].ComposeRelease.PauseOnFailure ?? []).toEqual([]);
    expect(await cluster.rollBack()).toBe(before);
  });

  test("starts only those in a stopped project, with the groups that the whole file gives", async () => {
    const cluster = await Cluster.after(shop(1));
    cluster.register({ ...cluster.versions[0], Stop: true });
    await cluster.release(only(shop(1), "db"));
    const [db, other] = cluster.versions[1].TaskGroups;
    expect(cluster.versions[0].TaskGroups).toEqual([db, { ...other, Count: 0 }]);
    await cluster.release(wantedOf(shop(1)));
    expect(cluster.versions[0].TaskGroups).toEqual([db, other]);
  });

  test("starts no renamed database beside the old one", async () => {
    const cluster = await Cluster.after(shop(1));
    await expect(cluster.release(only([database("pg")], "pg"))).rejects.toThrow("two writers");
  });
});

test("the launch of a removed schedule goes on, and its volume stays shared for that long", async () => {
  const cluster = await Cluster.after([web(1, FILES), nightly(1, FILES)]);
  const [schedule] = cluster.jobs.get("shop-report-schedule").versions;
  const modeAfterRelease = async (Status: string): Promise<string> => {
    cluster.register({ ...schedule, ID: `${schedule.ID}/1`, ParentID: schedule.ID, Periodic: null, Status });
    await cluster.release(wantedOf([web(1, FILES)]));
    return cluster.versions[0].TaskGroups[0].Volumes["shop_files"].AccessMode;
  };
  expect(await modeAfterRelease("running")).toContain("multi-writer");
  expect(cluster.jobs.get(schedule.ID).versions[0].Stop).toBe(true);
  await cluster.rollBack();
  expect(cluster.jobs.get(schedule.ID).versions[0].Stop).toBe(false);
  expect(await modeAfterRelease("dead")).toContain("single-writer");
  expect(cluster.jobs.has(schedule.ID)).toBe(false);
});

const PATH = 'volumes: ["/srv/data:/data"]';
test.each([
  ["a database's volume", [database("web")], {}, []],
  ["the same in a stopped project", [database("web")], { Stop: true }, []],
  ["a database's path of the node", [database("web", 15, "/srv/pg")], {}, []],
  ["a path above it", [database("db", 15, "/srv/pg"), web(1, 'volumes: ["/srv:/srv:z"]')], {}, []],
  ["a volume of one copy", [web(1, FILES)], {}, []],
  ["the same in a stopped project", [web(1, FILES)], { Stop: true }, ["shop_files"]],
  ["a volume of two copies", [web(1, `${FILES}, scale: 2`)], {}, ["shop_files"]],
  ["an unknown program's path of the node", [web(1, PATH)], {}, []],
  ["the same in a stopped project", [web(1, PATH)], { Stop: true }, []],
  ["the same with -allow shared-data", [web(1, PATH)], { sharesData: true }, ["/srv/data"]],
  ["a database's path with that flag", [database("web", 15, "/srv/pg")], { sharesData: true }, []],
  ["its volume that a helper shares", [web(1, FILES, "helper"), web(1, FILES)], {}, []],
  ["a path of two copies", [web(1, `${PATH}, scale: 2`)], {}, ["/srv/data"]],
])("what a one-off command can write to: %s", (_name, services, state, places) => {
  const { job, variables } = wantedOf(services).translation.main!;
  const main = { ...stored(job), ...state };
  const group = main.TaskGroups.at(-1)!;
  const request = { project: "shop", nonce: "0123456789", command: ["sh", "hunter2"], environment: {}, ...state };
  const source = { job: main, isReleased: true, group, task: group.Tasks[0], variables, main, values: variables };
  const oneOff = stored(oneOffJob(request, source).job);
  expect(validateJob(oneOff).errors).toEqual([]);
  expect(writtenPlaces(oneOff.TaskGroups[0])).toEqual(places);
  expect(JSON.stringify(oneOff)).not.toContain("hunter2");
});

test.each([
  [[web(1, 'x-schedule: "0 30 3 * * *"')], "five fields"],
  [[web(1, "x-schedule: null")], "five fields"],
  [[web(1, 'x-schedule: "61 * * * *"')], "Invalid cron"],
  [[web(1, 'x-schedule: "0 0 30 2 *"')], "no year has"],
  [[web(1, 'x-schedule: { cron: "@daily", time_zone: Berlin }')], "Invalid time zone"],
  [[nightly(1), web(1, "depends_on: [report]")], "cannot depend on it"],
  [[database().replace("{", '{ x-schedule: "@daily",')], "would start a database server"],
])("the schedule of %s is refused", (services, text) => {
  expect(wantedOf(services).translation.problems).toMatchObject([{ message: expect.stringContaining(text) }]);
});

describe("a release that has succeeded while the node of an unchanged service was down", () => {
  const shop = (tag: number) => [database(), web(tag), nightly(tag)];
  const listed = ({ versions }: Cluster) => releasesOf(versions).map((one) => `${one.version.Version} ${one.outcome}`);
  const planOf = (cluster: Cluster, version?: number) =>
    planRollback({ project: "shop", keeps: [], allowsOldImage: false, version }, cluster);

  /** Registers a version that never becomes stable, and that the servers are not asked to revert. */
  function registerUnwatched(cluster: Cluster, job): void {
    cluster.register({ ...job, ComposeRelease: undefined });
    cluster.versions[0].Stable = false;
  }

  function acceptInPart(cluster: Cluster): void {
    cluster.versions[0].Stable = false;
    registerUnwatched(cluster, cluster.versions[0]);
  }

  async function releasedInPart(...tags: number[]): Promise<Cluster> {
    const cluster = await Cluster.after(shop(1));
    for (const tag of tags) {
      await cluster.release(wantedOf(shop(tag)));
      acceptInPart(cluster);
    }
    return cluster;
  }

  test("is listed once, and as healthy when the node has returned in time", async () => {
    const cluster = await releasedInPart(2, 3);
    expect(listed(cluster)).toEqual(["4 healthy in part", "2 healthy in part", "0 healthy"]);
    cluster.versions[0].Stable = true;
    expect(listed(cluster)).toEqual(["4 healthy", "2 healthy in part", "0 healthy"]);
  });

  test("is reached by a plain rollback, which goes no further when it is repeated", async () => {
    const cluster = await releasedInPart(2, 3);
    expect(await cluster.rollBack()).toBe("db=postgres:15 report=app:2 web=app:2");
    acceptInPart(cluster);
    expect(planOf(cluster)).toMatchObject({ lines: [], wanted: { options: { rollbackTo: 2 } } });
  });

  test.each([1, 2])("can be named by its version %i, without a warning", async (version) => {
    expect(planOf(await releasedInPart(2, 3), version).lines).toEqual([
      "web returns to app:2",
      'The schedule "shop-report-schedule" returns to app:2',
    ]);
  });

  test("is reached through a revert to it that has never become stable either", async () => {
    const cluster = await releasedInPart(2);
    const [accepted] = cluster.versions;
    await cluster.release(wantedOf([database(), web(3), nightly(2)]));
    cluster.versions[0].Stable = false;
    registerUnwatched(cluster, accepted);
    await cluster.release(wantedOf(shop(4)));
    expect(await cluster.rollBack()).toBe("db=postgres:15 report=app:2 web=app:2");
  });

  test("differs from one that no command has accepted", async () => {
    const cluster = await Cluster.after(shop(1), shop(2), shop(3));
    cluster.versions[1].Stable = false;
    expect(await cluster.rollBack()).toMatch(/^release 1 has never been healthy/);
  });
});
