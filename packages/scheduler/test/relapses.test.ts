import { expect, test } from "@jest/globals";
import { deploymentActive } from "@steppe/structs";

import { makeJob, TestState } from "./fixtures.js";

/** A deployment whose only copy is healthy, and has been restarted so many seconds after that verdict. */
function deploy(restartSeconds: number, { Health = "healthy", isCompose = true } = {}) {
  const state = new TestState();
  state.addNode();
  const Update = { MaxParallel: 1, MinHealthyTime: 5e9, HealthyDeadline: 60e9 };
  const job = makeJob({ count: 1, group: { Update }, job: isCompose ? { ComposeRelease: { Released: ["g"] } } : {} });
  state.settle(state.register(job));
  const verdictMs = state.nowMs;
  const time = (seconds: number) => new Date(verdictMs + seconds * 1000).toISOString();
  const update = {
    ID: state.liveAllocs(job)[0].ID,
    ClientStatus: "running",
    TaskStates: { t: { State: "running", Health, Restarts: 1, LastRestart: time(restartSeconds), Events: [] } },
    DeploymentStatus: { Healthy: true, Timestamp: time(0), Canary: false, ModifyIndex: 0 },
  };
  state.apply("allocClientUpdate", { allocs: [update], evaluations: [], nowNs: verdictMs * 1e6 });
  /** Evaluates the job, and returns after how many seconds it is evaluated again, or that the deployment has ended. */
  return (seconds: number) => {
    state.nowMs = verdictMs + seconds * 1000;
    const [next] = state.settle(state.evaluation(job, "deployment-watcher")).createdEvaluations;
    if (![...state.store.scan("deployments")].some(deploymentActive)) return "ended";
    return (Date.parse(next.WaitUntil) - verdictMs) / 1000;
  };
}

test("a Compose release's deployment waits for a copy that has crashed since it was healthy", () => {
  const look = deploy(10);
  expect([look(20), look(60)]).toEqual([60, "ended"]);
});

test("it goes on waiting while that copy is down, but not for ever", () => {
  const look = deploy(10, { Health: "unhealthy" });
  expect(look(60)).toBeLessThan(70);
  expect(look(350)).toBeLessThanOrEqual(360);
  expect(look(360)).toBe("ended");
});

test("a crash before the verdict, or in another kind of job, delays nothing", () => {
  expect([deploy(-5)(1), deploy(10, { isCompose: false })(20)]).toEqual(["ended", "ended"]);
});
