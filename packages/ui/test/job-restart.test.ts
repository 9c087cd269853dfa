import { afterEach, expect, jest, test } from "@jest/globals";

// The session reads these as its module is loaded.
const page = { document: { querySelector: () => null }, location: { search: "" } };
Object.assign(globalThis, page, { sessionStorage: { getItem: () => null } });
const { restartJob } = await import("../src/data/job-restart.js");

const FALLBACK = { Type: "Driver", DriverMessage: "refused. The image that the node has is used, and may be outdated" };
const JOB = { ID: "shop", Namespace: "default", Type: "service", TaskGroups: [{ Name: "web", Count: 2 }] };

afterEach(() => jest.restoreAllMocks());

/** Restarts two copies. The first has these events before its start. */
async function restart(events: object[]) {
  const copies = ["a", "b"].map((ID, index) => ({
    ID,
    Name: `shop.web[${index}]`,
    TaskGroup: "web",
    DesiredStatus: "run",
    ClientStatus: "running",
    TaskStates: { t: { State: "running", StartedAt: "first", Events: [{ Type: "Started", Time: 1 }] } },
  }));
  const restarted: string[] = [];
  jest.spyOn(globalThis, "fetch").mockImplementation((url) => {
    const [, id, action] = /allocation\/(\w+)(\/restart)?/.exec(url as string) ?? [];
    const copy = copies.find(({ ID }) => ID === id);
    if (action) {
      restarted.push(id);
      copy.TaskStates.t.StartedAt = "second";
      copy.TaskStates.t.Events.push(...(id === "a" ? events : []), { Type: "Started", Time: 2 });
    }
    return Promise.resolve(Response.json(copy ?? copies));
  });
  const error = await restartJob(JOB, () => undefined, new AbortController().signal).catch((one) => one.message);
  return { error, restarted };
}

test("a restart reports a copy that has started with an older image, after it has restarted the others", async () => {
  expect(await restart([])).toEqual({ error: undefined, restarted: ["a", "b"] });
  expect(await restart([FALLBACK])).toEqual({
    error: expect.stringContaining("shop.web[0] has not got its image: refused"),
    restarted: ["a", "b"],
  });
});
