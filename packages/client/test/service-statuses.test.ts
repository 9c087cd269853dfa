import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";

import { afterAll, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";
import { decode, type Node, ServiceSchema, type TaskState } from "@steppe/structs";

import { until } from "../../../test/support/until.js";
import { AllocationServices } from "../src/hooks/services/allocation-services.js";
import { NO_ADDRESS } from "../src/network/no-address.js";
import { TaskEnvironment } from "../src/tasks/task-environment.js";
import { allocation, mockTask, random } from "./fixtures.js";

const server = createServer((socket) => socket.destroy());
await once(server.listen(0, "127.0.0.1"), "listening");
afterAll(() => void server.close());

const runningSince = (StartedAt: string) => new Map([["t", { State: "running", StartedAt } as TaskState]]);
const RUNNING = runningSince("2999-01-01T00:00:00Z");

/** Starts the services of an allocation, and collects the statuses that the servers get. */
function start(states: typeof RUNNING | undefined, isRestored = false) {
  const PortLabel = String((server.address() as AddressInfo).port);
  const service = decode(ServiceSchema, {
    Name: "s",
    PortLabel,
    Checks: [{ Type: "tcp", Interval: 3600e9, Timeout: 60e9 }],
  });
  const row = allocation([mockTask({})], { group: { Services: [service] } });
  const [group] = row.Job.TaskGroups;
  const statuses: string[] = [];
  const removed: string[] = [];
  const services = new AllocationServices({
    allocation: row,
    group,
    isRestored,
    node: () => ({ Attributes: {} }) as Node,
    network: () => NO_ADDRESS,
    environment: () => new TaskEnvironment(() => ({}), new Map()),
    handle: () => undefined,
    register(rows, stale) {
      statuses.push(rows[0]?.Checks?.[0].Status ?? "nothing");
      removed.push(...stale.map(({ ServiceName }) => ServiceName));
    },
    consul: undefined,
    onCheckChange: () => undefined,
    onUnhealthy: () => undefined,
    clock: systemClock,
    random,
  });
  if (states) services.observe(states);
  return { services, group, statuses, removed };
}

test("a check is pending when its task starts, and keeps its status through an update", async () => {
  const { services, group, statuses } = start(RUNNING);
  await until(() => services.healthy, "the first result");
  services.update(group);
  services.observe(RUNNING);
  await until(() => services.healthy, "the next result");
  services.leave("t", RUNNING);
  expect(statuses).toEqual(["pending", "passing", "passing", "passing", "nothing"]);
});

test("after a restart, the agent leaves the servers' row as it is until it has a result", async () => {
  const { services, statuses } = start(runningSince("2001-01-01T00:00:00Z"));
  await until(() => services.healthy, "the first result");
  services.detach();
  expect(statuses).toEqual(["nothing", "passing"]);
});

test("a service that an update renames while the agent still looks for its tasks loses its old row", () => {
  const { services, group, removed } = start(undefined, true);
  services.update({ ...group, Services: [{ ...group.Services![0], Name: "renamed" }] });
  services.observe(runningSince("2001-01-01T00:00:00Z"));
  services.detach();
  expect(removed).toEqual(["s"]);
});
