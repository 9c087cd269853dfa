import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";

import { type Agent, ask, startAgent } from "../../../support/specification/cluster.js";
import { registerExamples } from "../../../support/specification/nomad-examples.js";

/** Filters, pages and order of lists, as the document of Nomad 1.3 describes them. `countdash` and `example` are its own examples. */
let agent: Agent;
beforeAll(async () => {
  agent = await startAgent();
  await registerExamples(agent);
});
afterAll(() => agent.cluster.stop());

const get = (path: string) => ask(agent.nomad, `GET /v1${path}`);
const filtered = (path: string, filter: string) =>
  get(`${path}${path.includes("?") ? "&" : "?"}filter=${encodeURIComponent(filter)}`);

const ALL = ["countdash", "example"];
const [COUNTDASH, EXAMPLE] = [["countdash"], ["example"]];

/** Line, what is said there, the expression that /v1/jobs is filtered by, and the jobs that are left. */
const EXPRESSIONS: readonly (readonly [number, string, string, readonly string[]])[] = [
  [361, "one comparison is an expression", 'ID == "example"', EXAMPLE],
  [367, "blanks do not matter", ' ID\t==\n "example" ', EXAMPLE],
  [367, "nor that there are none", 'ID=="example"', EXAMPLE],
  [367, "but they do within text", 'ID == " example"', []],
  [397, "==", 'Status == "running"', EXAMPLE],
  [400, "!=", 'Status != "running"', COUNTDASH],
  [408, "is empty", "Constraints is empty", EXAMPLE],
  [411, "is not empty", "Constraints is not empty", COUNTDASH],
  [419, "in, of a list", '"dc2" in Datacenters', COUNTDASH],
  [422, "not in, of a list", '"dc2" not in Datacenters', EXAMPLE],
  [425, "contains, of a list", 'Datacenters contains "dc2"', COUNTDASH],
  [428, "not contains, of a list", 'Datacenters not contains "dc2"', EXAMPLE],
  [416, "in, of a text", '"dash" in ID', COUNTDASH],
  [416, "contains, of a text", 'ID contains "dash"', COUNTDASH],
  [436, "matches", 'ID matches "^ex.*e$"', EXAMPLE],
  [439, "not matches", 'ID not matches "^ex.*e$"', COUNTDASH],
  [452, "names after each other, with dots between", 'Meta.team == "web"', COUNTDASH],
  [458, "a map's key in brackets", 'Meta["team"] == "web"', COUNTDASH],
  [464, "also a key that could not be a name", 'Meta["on-call"] is not empty', COUNTDASH],
  [502, "a value is a word", "ID == example", EXAMPLE],
  [502, "a number", "Priority == 50", ALL],
  [502, "or a text, and a number may be quoted", 'Priority == "50"', ALL],
  [513, "escapes count within double quotes", 'Meta["on-call"] == "a\\tb"', COUNTDASH],
  [516, "and not within backticks", 'Meta["on-call"] == `a\\tb`', []],
  [516, "where a regular expression keeps its own", "ID matches `^ex\\w+$`", EXAMPLE],
  [534, "or", "ID == example or ID == countdash", ALL],
  [536, "and", "Priority == 50 and ID == example", EXAMPLE],
  [540, "not", "not ID == example", COUNTDASH],
  [543, "parentheses go first", "Priority == 1 and (ID == example or ID == countdash)", []],
  [597, "without them, and goes before or", "Priority == 1 and ID == example or ID == countdash", COUNTDASH],
];

describe("filters", () => {
  test.each(EXPRESSIONS)("1.3 · Filtering (l. %i): %s: %s", async (_line, _statement, expression, ids) => {
    const { json, text } = await filtered("/jobs", expression);
    expect(json?.map(({ ID }: { ID: string }) => ID) ?? text).toEqual(ids);
  });

  test("1.3 · Filtering (l. 608): `A and not B or C` is `(A and (not B)) or C`", async () => {
    const truth = (value: number): string => (value ? 'ID != ""' : 'ID == ""');
    for (let bits = 0; bits < 8; bits++) {
      const [a, b, c] = [truth(bits & 1), truth(bits & 2), truth(bits & 4)];
      const plain = await filtered("/jobs", `${a} and not ${b} or ${c}`);
      const grouped = await filtered("/jobs", `( ${a} and (not ${b} )) or ${c}`);
      expect([bits, plain.json.length, grouped.json.length]).toEqual([bits, ...Array(2).fill(plain.json.length)]);
      expect(plain.json.length).toBe((bits & 1 && !(bits & 2)) || bits & 4 ? 2 : 0);
    }
  });

  test("1.3 · Values (l. 508): numbers may be floating point, where the field is (compatibility.md)", async () => {
    expect((await filtered("/allocations", "Metrics.ScoreMetaData.0.NormScore != -1.5")).json).toHaveLength(1);
    expect((await filtered("/jobs", "Priority == 50.0")).status).toBe(400);
  });

  test.each(["TaskGroups.cache", 'TaskGroups["cache"]'])(
    "1.3 · Selectors (l. 475): %s selects a group of a deployment, where every deployment has one of that name (compatibility.md)",
    async (selector) => {
      const selected = `${selector}.HealthyAllocs == 1`;
      expect((await filtered("/deployments", selected)).text).toContain(`couldn't find key "cache"`);
      const { json } = await filtered("/deployments", `cache in TaskGroups and ${selected}`);
      expect(json).toMatchObject([{ JobID: "example" }]);
    },
  );

  test.each(["job=example", "status=complete"])(
    "1.3 · Filtering (l. 339): a filter beside another parameter that filters, as ?%s, is a 400",
    async (parameter) => {
      const { status, text } = await filtered(`/evaluations?${parameter}`, "Priority == 50");
      expect([status, text]).toEqual([400, "Filter expression cannot be used with other filter parameters"]);
    },
  );

  test("1.3 · Filtering (l. 339): ?prefix= may stand beside a filter (compatibility.md)", async () => {
    expect((await filtered("/jobs?prefix=ex", "Priority == 50")).json).toMatchObject([{ ID: "example" }]);
  });

  test("1.3 · Filter Utilization (l. 626): what is left is whole, with all items of the list that was looked into", async () => {
    const { json } = await filtered("/jobs", "Datacenters contains dc2");
    expect(json).toMatchObject([{ Datacenters: ["dc1", "dc2"] }]);
  });
});

const number = expect.any(Number);

/** A job as the list shows it, with the numbers of allocations of each group that aren't 0. */
function shownJob(ID: string, Datacenters: string[], Status: string, groups: Record<string, object>): object {
  const none = { Complete: 0, Failed: 0, Lost: 0, Queued: 0, Running: 0, Starting: 0 };
  return {
    CreateIndex: number,
    Datacenters,
    ID,
    JobModifyIndex: number,
    JobSummary: {
      Children: { Dead: 0, Pending: 0, Running: 0 },
      CreateIndex: number,
      JobID: ID,
      ModifyIndex: number,
      Namespace: "default",
      Summary: Object.fromEntries(Object.entries(groups).map(([name, counts]) => [name, { ...none, ...counts }])),
    },
    ModifyIndex: number,
    Multiregion: null,
    Name: ID,
    Namespace: "default",
    ParameterizedJob: false,
    ParentID: "",
    Periodic: false,
    Priority: 50,
    Status,
    StatusDescription: "",
    Stop: false,
    SubmitTime: number,
    Type: "service",
  };
}

/** A deployment as the list shows it; `group` is what its groups have beside the usual. */
function toDeploymentResponse(
  JobID: string,
  groups: string[],
  [Status, StatusDescription]: string[],
  group: object,
): object {
  const state = {
    AutoPromote: false,
    AutoRevert: false,
    DesiredCanaries: 0,
    DesiredTotal: 1,
    HealthyAllocs: 0,
    PlacedAllocs: 0,
    PlacedCanaries: null,
    ProgressDeadline: 600_000_000_000,
    Promoted: false,
    RequireProgressBy: null,
    UnhealthyAllocs: 0,
    ...group,
  };
  return {
    CreateIndex: number,
    EvalPriority: 50,
    ID: expect.stringMatching(/^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/),
    IsMultiregion: false,
    JobCreateIndex: number,
    JobID,
    JobModifyIndex: number,
    JobSpecModifyIndex: number,
    JobVersion: 0,
    ModifyIndex: number,
    Namespace: "default",
    Status,
    StatusDescription,
    TaskGroups: Object.fromEntries(groups.map((name) => [name, state])),
  };
}

describe("the document's examples", () => {
  const countdash = shownJob("countdash", ["dc1", "dc2"], "pending", { api: { Queued: 1 }, dashboard: { Queued: 1 } });
  const example = shownJob("example", ["dc1"], "running", { cache: { Running: 1 } });
  const cancelled = toDeploymentResponse(
    "countdash",
    ["dashboard", "api"],
    ["cancelled", "Cancelled due to newer version of job"],
    {},
  );
  const successful = toDeploymentResponse("example", ["cache"], ["successful", "Deployment completed successfully"], {
    HealthyAllocs: 1,
    PlacedAllocs: 1,
    RequireProgressBy: expect.stringMatching(/^20\d\d-/),
  });

  test.each([
    ["Jobs API (l. 666): all jobs", "/jobs", "", [countdash, example]],
    ["Jobs API (l. 980): those that may run in dc2", "/jobs", 'Datacenters contains "dc2"', [countdash]],
    ["Deployments API (l. 1176): all deployments", "/deployments", "", [cancelled, successful]],
    ["Deployments API (l. 1430): those without success", "/deployments", 'Status != "successful"', [cancelled]],
  ])("1.3 · %s", async (_statement, path, filter, rows) => {
    expect((await filtered(path, filter)).json).toMatchObject(rows);
  });

  test("a deployment says when it was changed last", async () => {
    for (const { CreateTime, ModifyTime } of (await get("/deployments")).json)
      expect(ModifyTime).toBeGreaterThan(CreateTime);
  });
});

describe("pages and order", () => {
  const LISTS = ["jobs", "evaluations", "allocations", "deployments"];
  const ids = (rows: { ID: string }[]): string[] => rows.map(({ ID }) => ID);

  test.each(LISTS)("1.3 · Pagination (l. 1602): %s, page by page, are the whole list", async (name) => {
    const whole = await get(`/${name}`);
    const pages: string[] = [];
    let token: string | null = "";
    while (token !== null) {
      const { json, headers } = await get(`/${name}?per_page=1${token && `&next_token=${token}`}`);
      expect(json).toHaveLength(1);
      pages.push(...ids(json));
      token = headers.get("x-nomad-nexttoken");
    }
    expect(pages).toEqual(ids(whole.json));
  });

  test("1.3 · Pagination (l. 1613): X-Nomad-Nexttoken names the first of the next page, and is not there on the last (l. 1627)", async () => {
    const first = await get("/jobs?per_page=1");
    expect(first.headers.get("x-nomad-nexttoken")).toBe("default.example");
    expect((await get("/jobs?per_page=1&next_token=default.example")).headers.has("x-nomad-nexttoken")).toBe(false);
    expect((await get("/jobs?per_page=2")).headers.has("x-nomad-nexttoken")).toBe(false);
  });

  test.each(["-1", "1.5", "ten"])(
    "1.3 · Pagination (l. 1608): per_page=%s is no positive whole number: 400",
    async (size) => {
      expect((await get(`/jobs?per_page=${size}`)).status).toBe(400);
    },
  );

  test("1.3 · Ordering (l. 1640): jobs go by their ID, deployments and evaluations by their age", async () => {
    expect(ids((await get("/jobs")).json)).toEqual(ALL);
    for (const name of ["deployments", "evaluations"]) {
      const ages = (await get(`/${name}`)).json.map(({ CreateIndex }: { CreateIndex: number }) => CreateIndex);
      expect(ages).toEqual([...ages].sort((left, right) => left - right));
    }
  });

  test.each(LISTS)("1.3 · Ordering (l. 1649): %s?reverse=true go the other way round", async (name) => {
    expect(ids((await get(`/${name}?reverse=true`)).json)).toEqual(ids((await get(`/${name}`)).json).reverse());
  });
});
