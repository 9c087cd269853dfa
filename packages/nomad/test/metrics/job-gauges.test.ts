import { expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";
import type { Job } from "@steppe/structs";

import { jobGauges } from "../../src/metrics/job-gauges.js";
import { jobInput, TestServer, uuid } from "../handlers/fixture.js";

test("each group of each job has a gauge for each state; dispatched jobs unless they are switched off", async () => {
  const server = new TestServer();
  await server.ask("PUT", "/v1/jobs", { Job: jobInput("web") });
  await server.ask("PUT", "/v1/jobs", { Job: jobInput("mail", { Type: "batch", ParameterizedJob: {} }) });
  const { DispatchedJobID: child } = (await server.ask("PUT", "/v1/job/mail/dispatch", {})).json as Record<
    string,
    string
  >;
  await server.addNode(uuid("b"));
  server.placeAll(server.state.get("jobs", "default\0web") as Job, [uuid("1"), uuid("2")], uuid("b"));

  const of = async (withoutDispatched: boolean) =>
    await jobGauges(server.state.snapshotView(), systemClock, { withoutDispatched });
  const all = await of(false);
  const web = { job: "web", task_group: "g", namespace: "default" };
  expect(all.filter(({ labels }) => labels["job"] === "web")).toEqual(
    ["queued", "complete", "failed", "running", "starting", "lost", "unknown"].map((state) => ({
      name: `nomad.nomad.job_summary.${state}`,
      labels: web,
      value: state === "starting" ? 2 : 0,
    })),
  );
  expect(all.find(({ labels }) => labels["job"] === child)?.labels).toEqual({
    ...{ job: child, task_group: "g", namespace: "default" },
    ...{ parent_id: "mail", dispatch_id: child?.slice("mail/dispatch-".length) },
  });
  const counted = all.filter(({ name }) => name.startsWith("nomad.nomad.job_status."));
  expect(counted.map(({ value }) => value)).toEqual([1, 2, 0]);
  expect((await of(true)).some(({ labels }) => labels["job"] === child)).toBe(false);
});
