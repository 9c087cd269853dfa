import { NS_PER_MS } from "@steppe/shared/clock";
import type { Allocation, TaskState } from "@steppe/structs";
import { heldInstances } from "@steppe/structs/devices";

import { Checks, hasChecks } from "../../components/checks.js";
import { NodeLink } from "../../components/node-link.js";
import { Card, Facts } from "../../components/page.js";
import { Status } from "../../components/status.js";
import { Ago } from "../../components/time.js";
import { shortTime, megabytes, megahertz, shortId } from "../../format.js";
import { lazy } from "../../lazy.js";
import { paths } from "../../paths.js";
import { Link } from "../../router.js";

const AllocationUsage = lazy(() => import("./usage.js").then((module) => module.AllocationUsage));

/** The tasks' states, events and resource usage, and the allocation's placement. */
export function AllocationOverview({ allocation }: { allocation: Allocation }) {
  const states = Object.entries(allocation.TaskStates ?? {});
  return (
    <div class="stack">
      {states.length === 0 && <p class="notice">The node has not started its tasks yet.</p>}
      {states.map(([name, state]) => state && <TaskCard key={name} name={name} state={state} />)}
      {allocation.ClientStatus === "running" && hasChecks(allocation.Job, allocation.TaskGroup) && (
        <Checks id={allocation.ID} title="Health checks" />
      )}
      <AllocationUsage allocation={allocation} />
      <Card title="About">
        <div class="inside">
          <About allocation={allocation} />
        </div>
      </Card>
    </div>
  );
}

function About({ allocation }: { allocation: Allocation }) {
  const tasks = Object.values(allocation.AllocatedResources?.Tasks ?? {});
  const cpu = tasks.reduce((sum, task) => sum + (task?.Cpu?.CpuShares ?? 0), 0);
  const memory = tasks.reduce((sum, task) => sum + (task?.Memory?.MemoryMB ?? 0), 0);
  const ports = allocation.AllocatedResources?.Shared?.Ports ?? [];
  return (
    <Facts
      facts={[
        ["ID", <code>{allocation.ID}</code>],
        ["Node", <NodeLink id={allocation.NodeID} name={allocation.NodeName} />],
        ["Job version", allocation.Job?.Version ?? "–"],
        ["Reserved", `${megahertz(cpu)}, ${megabytes(memory)}`],
        ...Object.entries(allocation.AllocatedResources?.Shared?.Custom ?? {}).map(
          ([name, count]) => [`Resource ${name}`, count] as const,
        ),
        ...Object.entries(allocation.AllocatedResources?.Tasks ?? {}).flatMap(([name, task]) => {
          const held = task ? heldInstances(task) : [];
          const lines = held.map(({ name: kind, id }) => (
            <div key={`${kind} ${id}`}>
              {kind} <code>{id}</code>
            </div>
          ));
          return held.length > 0 ? [[`Held by ${name}`, <>{lines}</>] as const] : [];
        }),
        ...ports.map(
          ({ Label, HostIP, Value, Count }) =>
            [`Port ${Label}`, `${HostIP}:${Value}${Count ? `–${Value + Count - 1}` : ""}`] as const,
        ),
        ["Created", <Ago time={allocation.CreateTime} />],
        ["Changed", <Ago time={allocation.ModifyTime} />],
        ...(allocation.PreviousAllocation
          ? [["Replaces", <AllocationLink id={allocation.PreviousAllocation} />] as const]
          : []),
        ...(allocation.NextAllocation
          ? [["Replaced by", <AllocationLink id={allocation.NextAllocation} />] as const]
          : []),
      ]}
    />
  );
}

const AllocationLink = ({ id }: { id: string }) => (
  <Link to={paths.allocation(id)} class="mono">
    {shortId(id)}
  </Link>
);

function TaskCard({ name, state }: { name: string; state: TaskState }) {
  const events = [...(state.Events ?? [])].reverse();
  return (
    <Card
      title={name}
      actions={
        <span class="row">
          {state.Restarts > 0 && (
            <span class="muted">
              {state.Restarts} {state.Restarts === 1 ? "restart" : "restarts"}
            </span>
          )}
          <Status value={state.Failed ? "failed" : state.State} />
        </span>
      }
    >
      <ol class="events-of-task">
        {events.map((event) => (
          <li key={`${event.Time} ${event.Type}`} class={event.FailsTask ? "bad" : ""}>
            <time class="muted figures" title={new Date(event.Time / NS_PER_MS).toISOString()}>
              {shortTime(event.Time)}
            </time>
            <b>{event.Type}</b>
            <span>{event.DisplayMessage}</span>
          </li>
        ))}
      </ol>
    </Card>
  );
}
