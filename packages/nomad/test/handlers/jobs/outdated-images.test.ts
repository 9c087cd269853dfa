// The problem of a job whose copy runs the `latest` that its node had pulled earlier.
import { afterEach, expect, test } from "@jest/globals";
import { OUTDATED_IMAGE_SUFFIX, USER_RESTART_ALL_REASON, USER_RESTART_REASON } from "@steppe/structs";

import { A } from "../nodes/beating-cluster.js";
import { PullingCluster, versionOf } from "./pulling-cluster.js";

const FRESH = [{ Type: "Started" }];
const OLDER = [{ Type: "Driver", DriverMessage: `connection refused${OUTDATED_IMAGE_SUFFIX}` }, ...FRESH];
const CRASH = [{ Type: "Terminated", ExitCode: 1 }, { Type: "Restarting" }];
const restart = (RestartReason = USER_RESTART_REASON) => [
  { Type: "Restart Signaled", RestartReason },
  { Type: "Restarting" },
];

let pulling: PullingCluster;
afterEach(() => pulling.cluster.loops.stop());

test.each([
  ["its first start had the older image", true, [OLDER]],
  ["a requested restart had it", true, [FRESH, restart(), OLDER]],
  ["a restart of all tasks had it", true, [FRESH, restart(USER_RESTART_ALL_REASON), OLDER]],
  ["the start after a later crash had it too", true, [FRESH, restart(), OLDER, CRASH, OLDER]],
  ["the start after a later crash has got the image", false, [FRESH, restart(), OLDER, CRASH, FRESH]],
  ["a second restart has got the image", false, [FRESH, restart(), OLDER, restart(), FRESH]],
  ["only the start after a crash had the older image", false, [FRESH, restart(), FRESH, CRASH, OLDER]],
  ["only a template's restart had it", false, [FRESH, restart("Template with change_mode restart re-rendered"), OLDER]],
])("if %s, it is %s that the job is listed", async (_, isListed, parts) => {
  pulling = await PullingCluster.start(versionOf("app"), [A]);
  const [alloc] = pulling.live();
  const Events = parts.flat();
  const Restarts = Events.filter(({ Type }) => Type === "Restarting").length;
  await pulling.cluster.report(alloc, "running", { TaskStates: { t: { ...alloc.TaskStates.t, Events, Restarts } } });
  await pulling.cluster.pass(2);
  const summaries = pulling.problems().map(({ Summary }) => Summary);
  expect(summaries.some((text) => text.includes("runs an image that may be outdated"))).toBe(isListed);
});
