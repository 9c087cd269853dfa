import { describe, expect, test } from "@jest/globals";

import { groupsOf, passwordsToTry, passwordVerdict, rehearse } from "../../src/index.js";
import { Situation } from "../../src/release/situation.js";
import { releasePasswords } from "../../src/release/versions.js";
import { revealed } from "../../src/translation/values.js";
import { clusterWith, database, wantedOf } from "./projects.js";

const db = (password: string, more = "") =>
  database("db", "data", `environment: { POSTGRES_PASSWORD: "${password}", ${more} }`);
const app = (name: string, tag: number, url: string, more = "") =>
  `${name}: { image: "app:${tag}", environment: { URL: "${url}", TAG: ${tag} }, ${more} }`;

/** The steps of a run, with the image and the values that each registration gives a service. */
async function release(before: string[], after: string[], accepted = "new", options = {}, earlier?: string[]) {
  const files = earlier ? [before, earlier] : [before];
  const cluster = {
    ...clusterWith(files),
    values: files.flatMap((file) => wantedOf(file).translation.main!.variables),
  };
  const wanted = wantedOf(after, options);
  const logins = passwordsToTry(wanted.translation, cluster.jobs, cluster.values);
  const observed = { ...cluster, passwords: logins.map((login) => ({ ...login, accepted })) };
  const dryRun = async () => ({ Warnings: "", FailedTGAllocs: null, Annotations: null });
  const { steps, notes } = await rehearse(wanted, observed, dryRun);
  const registrations = steps.filter(({ kind }) => kind === "register");
  const values = [...cluster.values, ...registrations.flatMap(({ variables }) => variables)];
  const service = (at: number, name: string): string => {
    const [task] = groupsOf(registrations[at].job).find(({ Name }) => Name === name)!.Tasks;
    return [task.Config.image, ...Object.values(task.Env).map((text) => revealed(text, task, values))].join(" ");
  };
  const warnings = notes.flatMap(({ kind, text }) => (kind === "warning" ? text : []));
  const doubtful = observed.passwords.filter(() => accepted === "old" || accepted === "unknown");
  const verdict = (hasFailed = false) => passwordVerdict(wanted.translation, doubtful, hasFailed);
  return {
    verdict,
    logins,
    registrations,
    service,
    warnings,
    refusal: steps.find(({ kind }) => kind === "refuse")?.reason,
  };
}

describe("a password that the database has accepted", () => {
  test("goes first, and leaves the other words that equal the old one", async () => {
    const { service, registrations } = await release(
      [db("postgres"), app("web", 1, "postgres://postgres:postgres@db/postgres")],
      [db("a/b"), app("web", 2, "postgres://postgres:a%2Fb@db/postgres")],
    );
    expect(registrations.map(({ job }) => job.ComposeRelease.IsPasswordChange)).toEqual([true, undefined]);
    expect(service(0, "web")).toBe("app:1 1 postgres://postgres:a%2Fb@db/postgres");
    expect(service(1, "web")).toBe("app:2 2 postgres://postgres:a%2Fb@db/postgres");
    expect(registrations[1].summary).toBe("Release the services (updates web)");
  });

  test.each([
    ["old", "postgres"],
    ["secret1", "secret"],
    ["secret", "secret1"],
  ])("is found in a URL if it was %s, and is %s", async (before, after) => {
    const file = (password: string, tag: number) => [db(password), app("web", tag, `postgres://app:${password}@db`)];
    expect((await release(file(before, 1), file(after, 2))).service(0, "web")).toBe(
      `app:1 1 postgres://app:${after}@db`,
    );
  });

  test.each([
    ["postgres://postgres:postgres@db/shop", "postgres://postgres:a%2Fb@db/typo", "postgres://postgres:a%2Fb@db/shop"],
    ["user=postgres", "user=postgres password=a/b", "user=postgres password=a/b"],
    ["host=db password=postgres", "host=typo password=a/b", "host=db password=a/b"],
    ["user=postgres password=postgres", "user=postgres password=a/b more", "user=postgres password=a/b more"],
  ])("brings no other change of %s along, unless its place is uncertain", async (before, after, expected) => {
    const { service } = await release([db("postgres"), app("web", 1, before)], [db("a/b"), app("web", 2, after)]);
    expect(service(0, "web")).toBe(`app:1 1 ${expected}`);
  });

  test("makes no later change of a URL go first, although that still holds the old one", async () => {
    const file = (password: string, name: string) => [
      db(password),
      app("web", 1, `postgres://app:${password}@db/${name}`),
    ];
    const { logins } = await release(file("new", "a"), file("new", "b"), "new", {}, file("postgres", "a"));
    expect(logins).toEqual([]);
  });

  test.each([
    ["the same database", "//app:old@db/shop", "//app:new@db/shop"],
    ["another database", "//app:old@db/queue", "//app:new@db/queue"],
  ])("reaches a removed service of %s", async (_, url, expected) => {
    const { service } = await release(
      [db("old"), app("web", 1, "//app:old@db/shop"), app("worker", 1, url)],
      [db("new"), app("web", 2, "//app:new@db/shop")],
    );
    expect(service(0, "worker")).toBe(`app:1 1 ${expected}`);
  });
});

test.each([
  ["another user", db("new", "POSTGRES_USER: other")],
  ["another volume", db("new").replace("data:", "other:")],
  ["the same password", db("old", "TZ: UTC")],
])("no login is tried for %s", async (_, changed) => {
  expect((await release([db("old")], [changed])).logins).toEqual([]);
});

test.each([
  ["both", []],
  ["unknown", [expect.stringContaining("POSTGRES_PASSWORD of db is not verified")]],
])("a release has one step if the password that works is: %s", async (accepted, expected) => {
  const file = (password: string, tag: number) => [db(password), app("web", tag, `//app:${password}@db`)];
  const { registrations, verdict } = await release(file("old", 1), file("new", 2), accepted);
  expect([registrations.length, verdict()]).toEqual([1, { lines: expected, isFailure: false }]);
});

describe("a password that the database does not accept yet", () => {
  const AFTER = "depends_on: { migrate: { condition: service_completed_successfully } }";
  const OLD = [db("old"), app("web", 1, "//app:old@db")];
  const NEW = [db("s3cret"), app("web", 2, "//app:s3cret@db")];

  const withMigration = (url: string) => [
    NEW[0],
    app("migrate", 2, url, "depends_on: [db]"),
    app("web", 2, "//app:s3cret@db", AFTER),
  ];

  test("is refused before a migration that has no other password", async () => {
    expect((await release(OLD, withMigration("//app:s3cret@db/old"), "old")).refusal).toContain(
      "web would get the new",
    );
  });

  test("is refused, with no word of it", async () => {
    const { refusal } = await release(OLD, NEW, "old");
    expect(refusal).toMatch(/^web would get the new POSTGRES_PASSWORD of db, .* add -allow new-password$/);
    expect(refusal).not.toContain("s3cret");
  });

  test("is refused too if the database alone has been released with it", async () => {
    expect((await release([NEW[0], OLD[1]], NEW, "old", {}, OLD)).refusal).toContain("web would get the new");
  });

  test("is named as a possible cause of a release that has failed", async () => {
    const { verdict } = await release(OLD, NEW, "old", { allows: ["new-password"] });
    expect(verdict(true).lines).toEqual([expect.stringMatching(/^The cause may be that the new POSTGRES_PASSWORD/)]);
  });

  test("is not tried again once all services have it", async () => {
    expect((await release(NEW, [NEW[0], app("web", 3, "//app:s3cret@db")], "old", {}, OLD)).logins).toEqual([]);
  });

  test.each([
    ["it is allowed", NEW, { allows: ["new-password"] }],
    ["no service gets it", [NEW[0], OLD[1]], {}],
    ["a migration can set it", withMigration("//app:s3cret@db //app:old@db"), {}],
  ])("only gets a warning if %s", async (_, file, options) => {
    const { refusal, warnings, registrations } = await release(OLD, file, "old", options);
    expect([refusal, warnings]).toEqual([undefined, [expect.stringContaining("is not accepted yet")]]);
    expect(registrations.some(({ job }) => job.ComposeRelease?.IsPasswordChange)).toBe(false);
  });
});

describe("a service that stays unhealthy with the new password alone", () => {
  const CHECK =
    "healthcheck: { test: check, start_period: 300s, interval: 1s }, deploy: { update_config: { monitor: 5s } }";
  const file = (password: string, tag: number) => [db(password), app("web", tag, password, CHECK)];

  /** When the rest of the file follows. The service's earlier copy has needed `startSeconds` to become healthy. */
  function secondsUntilRest({ tag = 2, startSeconds = 5, isInPlace = false, dbSeconds = 0 }) {
    const observed = clusterWith([file("new", 1), file("old", 1)], { isStable: false });
    const main = observed.jobs.get("shop")!;
    const [dbCopy, webCopy] = main.allocations;
    const StartedAt = new Date(0).toISOString();
    main.allocations.push({
      ...webCopy,
      JobVersion: 0,
      CreateIndex: isInPlace ? 1 : 100,
      DesiredStatus: "stop",
      DeploymentStatus: { Healthy: true, Timestamp: new Date(startSeconds * 1000).toISOString() },
      TaskStates: { web: { StartedAt } },
    });
    Object.assign(webCopy, { ID: "web", TaskStates: { web: { Health: "unhealthy", StartedAt, Restarts: 0 } } });
    const own = { followed: 100, released: ["db", "web"] };
    for (let seconds = 0; seconds < 600; seconds++) {
      dbCopy.TaskStates = { db: { Health: seconds < dbSeconds ? "starting" : "healthy", StartedAt, Restarts: 0 } };
      const situation = new Situation(wantedOf(file("new", tag)), observed, { watchedMs: seconds * 1000, own }, {});
      if (!releasePasswords(situation)) return seconds;
    }
    return Infinity;
  }

  test.each([
    ["gets its correction after twice its earlier start, plus 15 s", {}, 26],
    ["keeps the time that it has needed before", { startSeconds: 70 }, 156],
    ["is not judged by a copy that was updated in place", { startSeconds: 86_400, isInPlace: true }, 26],
    ["has that time once its database is back", { dbSeconds: 40 }, 66],
  ])("%s", (_name, situation, expected) => {
    expect(secondsUntilRest(situation)).toBe(expected);
  });

  test("has its whole `start_period` if the file has no other version of it", () => {
    expect(secondsUntilRest({ tag: 1 })).toBeGreaterThan(300);
  });
});
