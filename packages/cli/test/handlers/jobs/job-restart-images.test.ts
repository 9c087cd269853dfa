// A restart after which a task runs the image that its node had, because the pull of `latest` has failed.
import type { RequestListener } from "node:http";

import { expect, test } from "@jest/globals";

import { answeredCall } from "../../answered-call.js";

const FALLBACK = {
  Type: "Driver",
  DriverMessage: "connection refused. The image that the node has is used, and may be outdated",
};
const [STARTED, RESTARTING] = [{ Type: "Started" }, { Type: "Restarting" }];
const FRESH = [STARTED];
const OLDER = [FALLBACK, STARTED];
const LOCAL = [{ ...FALLBACK, DriverMessage: "not found. The image that the node has is used" }, STARTED];

const TaskGroups = ["web", "worker"].map((Name) => ({ Name, Count: 1, Tasks: [{ Name }] }));
const JOB = { ID: "shop", Namespace: "default", Type: "service", Meta: { compose_project: "shop" }, TaskGroups };

/** Each group has one copy, whose task has the events `earlier`. A restart of `web` adds `later`. */
async function restart(command: string, earlier: object[], later: object[]) {
  let time = 0;
  const stamped = (events: object[]) => events.map((event) => ({ ...event, Time: ++time }));
  const copy = (ID: string, group: string, events: object[]) => ({
    ID,
    Name: `shop.${group}[0]`,
    TaskGroup: group,
    DesiredStatus: "run",
    ClientStatus: "running",
    TaskStates: {
      [group]: { State: "running", StartedAt: "first", Events: stamped(events) },
      proxy: { State: "running", StartedAt: "first", Events: stamped(earlier) },
    },
  });
  const copies = TaskGroups.map(({ Name }) => copy(Name, Name, earlier));
  const restarted: string[] = [];
  const respond = (path: string): unknown => {
    const [, id, action] = /allocation\/([^/]+)\/?(.*)/.exec(path) ?? [];
    const found = copies.find(({ ID }) => ID === id);
    if (!found) return { "/v1/jobs": [JOB], "/v1/job/shop": JOB, "/v1/job/shop/allocations": copies }[path];
    if (!action) return found;
    restarted.push(id);
    const events = id === "web" ? later : FRESH;
    if (action === "stop") {
      Object.assign(found, { DesiredStatus: "stop", ClientStatus: "complete", NextAllocation: `new-${id}` });
      return copies.push(copy(`new-${id}`, id, events));
    }
    found.TaskStates[id].Events.push(...stamped([RESTARTING, ...events]));
    for (const state of Object.values(found.TaskStates)) state.StartedAt = "second";
    return {};
  };
  const agent: RequestListener = ({ url = "" }, response) => {
    response.writeHead(200, { "x-nomad-index": "1", "content-type": "application/json" });
    response.end(JSON.stringify(respond(url.split("?")[0]) ?? []));
  };
  const words = command.split(" ");
  const { code, out, err } = await answeredCall(agent, words.slice(0, 2), 300, words.slice(2));
  return { code, out, err, restarted };
}

test.each([
  "job restart -yes shop",
  "job restart -yes -reschedule shop",
  "compose restart -p shop",
  "compose restart -p shop web worker",
])("`%s` fails for a start with the older image, and still restarts the other copies", async (command) => {
  expect(await restart(command, FRESH, OLDER)).toEqual({
    code: 1,
    out: expect.stringMatching(
      /shop.web\[0\] has not got its image: connection refused.*\n.*`steppe job restart shop`/,
    ),
    err: "",
    restarted: ["web", "worker"],
  });
});

test.each([
  ["only an earlier start had the older image", OLDER, FRESH],
  ["a start after a crash has got the image", FRESH, [...OLDER, RESTARTING, ...FRESH]],
  ["the image is from no registry", FRESH, LOCAL],
])("a restart succeeds if %s", async (_, earlier, later) => {
  expect(await restart("job restart -yes shop", earlier, later)).toMatchObject({ code: 0, err: "" });
});
