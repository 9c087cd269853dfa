import { nodeBuild } from "@steppe/shared/build-name";
import type { Node as NodeData } from "@steppe/structs";
import { attributeText, deviceName } from "@steppe/structs/devices";
import { useState } from "preact/hooks";

import { Allocations } from "../../components/allocations.js";
import { ActionDialog, useAction } from "../../components/dialog.js";
import { Meter } from "../../components/meter.js";
import { Card, Facts, Page } from "../../components/page.js";
import { Problem } from "../../components/states.js";
import { Status } from "../../components/status.js";
import { Ago } from "../../components/time.js";
import { WhenLoaded } from "../../components/when-loaded.js";
import { useLive, useLiveList } from "../../data/live.js";
import { endDrain, setEligibility } from "../../data/node-requests.js";
import { usePermissions } from "../../data/permissions.js";
import type { AllocationRow } from "../../data/rows.js";
import { megabytes, megahertz, shortId } from "../../format.js";
import { lazy } from "../../lazy.js";
import { paths } from "../../paths.js";
import { Link } from "../../router.js";
import { AgentLog } from "../cluster/agent-log.js";
import { DrainDialog } from "./drain-dialog.js";
import { statusOf } from "./nodes.js";

/** The page of a node: its resources, allocations and eligibility. */
export function NodePage({ name: id, tab }: { name: string; tab: string }) {
  const node = useLive<NodeData>({ path: `/v1/node/${id}`, topics: ["Node"], about: id });
  const { value } = node;
  const name = value?.Name ?? shortId(id);
  if (tab === "log")
    return (
      <AgentLog
        agent={{ node_id: id }}
        name={name}
        crumbs={[
          ["Nodes", "/clients"],
          [name, paths.node(id)],
        ]}
      />
    );
  return (
    <Page
      title={name}
      crumbs={[["Nodes", "/clients"]]}
      aside={
        value && (
          <>
            <Status value={statusOf({ ...value, Drain: value.DrainStrategy !== null })} />
            <code class="muted">{shortId(id)}</code>
          </>
        )
      }
      actions={value && <Actions node={value} />}
    >
      <WhenLoaded live={node}>{(row) => <Details node={row} />}</WhenLoaded>
    </Page>
  );
}

function Actions({ node }: { node: NodeData }) {
  const [draining, setDraining] = useState(false);
  const [stopping, setStopping] = useState(false);
  const eligible = node.SchedulingEligibility === "eligible";
  const toggle = useAction(() => setEligibility(node.ID, !eligible));
  const drains = node.DrainStrategy !== null;
  const { can } = usePermissions();
  return (
    <>
      {can("streamLogs") && (
        <Link to={`${paths.node(node.ID)}/log`} class="button">
          Agent's log
        </Link>
      )}
      {can("setNodeEligibility") && !drains && (
        <button type="button" disabled={toggle.busy} onClick={toggle.start}>
          {eligible ? "Make ineligible" : "Make eligible"}
        </button>
      )}
      {can("drainNode") && (
        <button
          type="button"
          class={drains ? "" : "danger"}
          onClick={() => (drains ? setStopping(true) : setDraining(true))}
        >
          {drains ? "Stop the drain" : "Drain"}
        </button>
      )}
      {toggle.failure !== undefined && <Problem failure={toggle.failure} />}
      {draining && <DrainDialog node={node} onClose={() => setDraining(false)} />}
      {stopping && (
        <ActionDialog
          title="Stop the drain?"
          action="Stop the drain"
          run={() => endDrain(node.ID, true)}
          onClose={() => setStopping(false)}
        >
          <p>Remaining allocations stay, and the node accepts new ones.</p>
        </ActionDialog>
      )}
    </>
  );
}

const NodeUsage = lazy(() => import("./usage.js").then((module) => module.NodeUsage));

const TERMINAL = new Set(["complete", "failed", "lost"]);

function Details({ node }: { node: NodeData }) {
  const rows = useLiveList<AllocationRow>({
    path: `/v1/node/${node.ID}/allocations`,
    list: "allocations",
    topics: ["Allocation"],
  }).value;
  const active = (rows ?? []).filter((row) => !TERMINAL.has(row.ClientStatus));
  const cpu = active.reduce((sum, row) => sum + row.cpu, 0);
  const memory = active.reduce((sum, row) => sum + row.memoryMB, 0);
  const { NodeResources: has, ReservedResources: kept } = node;
  // Active allocations come before terminal ones.
  const isTerminal = (row: AllocationRow): number => Number(TERMINAL.has(row.ClientStatus));
  const sorted = [...(rows ?? [])].sort((a, b) => isTerminal(a) - isTerminal(b) || b.CreateTime - a.CreateTime);
  return (
    <div class="stack">
      {node.DrainStrategy === null && node.SchedulingEligibility !== "eligible" && <IdleNotice node={node} />}
      {node.DrainStrategy !== null && <DrainNotice node={node} left={active.length} />}
      <Card title="Reserved by allocations">
        <div class="inside columns">
          <Meter label="CPU" used={cpu} total={has.Cpu.CpuShares - (kept?.Cpu.CpuShares ?? 0)} format={megahertz} />
          <Meter
            label="Memory"
            used={memory}
            total={has.Memory.MemoryMB - (kept?.Memory.MemoryMB ?? 0)}
            format={megabytes}
          />
        </div>
      </Card>
      <NodeUsage node={node} />
      <Card title="Allocations">
        <Allocations rows={sorted} of="node" empty={<p class="inside muted">Nothing has run here yet.</p>} />
      </Card>
      <Card title="About">
        <div class="inside">
          <About node={node} />
        </div>
      </Card>
      <Devices node={node} />
      <div class="columns">
        <NodeEvents node={node} />
        <Drivers node={node} />
      </div>
      <Attributes node={node} />
    </div>
  );
}

function IdleNotice({ node: { LastDrain: last } }: { node: NodeData }) {
  return (
    <div class="notice" role="status">
      <strong>{last?.Status === "complete" ? "This node has been drained" : "This node accepts no allocations"}</strong>
      <p>
        {last?.Status === "complete" && (
          <>
            The drain was complete <Ago time={last.UpdatedAt} />.{" "}
          </>
        )}
        It takes new ones when you make it eligible.
      </p>
    </div>
  );
}

function DrainNotice({ node, left }: { node: NodeData; left: number }) {
  const deadline = node.DrainStrategy?.ForceDeadline;
  return (
    <div class="notice wait" role="status">
      <strong>This node is being drained</strong>
      <p>
        {left === 0
          ? "Nothing is left on it."
          : `${left} of its allocations still ${left === 1 ? "has" : "have"} to move.`}{" "}
        {deadline && !deadline.startsWith("0001") && (
          <>
            The deadline is <Ago time={deadline} />. Allocations that remain then are stopped.
          </>
        )}
      </p>
    </div>
  );
}

function About({ node }: { node: NodeData }) {
  return (
    <Facts
      facts={[
        ["ID", <code>{node.ID}</code>],
        ["Datacenter", node.Datacenter],
        ["Pool", node.NodePool],
        ["Class", node.NodeClass || "–"],
        ["Address", <code>{node.HTTPAddr}</code>],
        ["Build", nodeBuild(node) || "–"],
        ["System", [node.Attributes["os.name"], node.Attributes["os.version"]].filter(Boolean).join(" ") || "–"],
        ["Kernel", node.Attributes["kernel.version"] ?? "–"],
        ["Cores", node.NodeResources.Cpu.TotalCpuCores],
        ["Disk", megabytes(node.NodeResources.Disk.DiskMB)],
        ...Object.entries(node.NodeResources.Custom ?? {}).map(([name, count]) => [`Resource ${name}`, count] as const),
      ]}
    />
  );
}

function Devices({ node }: { node: NodeData }) {
  return (node.NodeResources.Devices ?? []).map((device, at) => (
    <Card key={at} title={deviceName(device)}>
      <div class="inside">
        <Facts
          facts={[
            ...(device.Instances ?? []).map(
              ({ ID, Healthy, HealthDescription }, index) =>
                [
                  `Device ${index + 1}`,
                  <>
                    <code>{ID}</code> <Status value={Healthy ? "healthy" : "unhealthy"} /> {HealthDescription}
                  </>,
                ] as const,
            ),
            ...Object.entries(device.Attributes ?? {}).map(([name, value]) => [name, attributeText(value)] as const),
          ]}
        />
      </div>
    </Card>
  ));
}

function NodeEvents({ node }: { node: NodeData }) {
  return (
    <Card title="Events">
      <ol class="events-of-task short">
        {[...(node.Events ?? [])].reverse().map((event, at) => (
          <li key={at}>
            <span class="muted">
              <Ago time={event.Timestamp} />
            </span>
            <b>{event.Subsystem}</b>
            <span>{event.Message}</span>
          </li>
        ))}
      </ol>
    </Card>
  );
}

function Drivers({ node }: { node: NodeData }) {
  return (
    <Card title="Drivers">
      <ul class="lines">
        {Object.entries(node.Drivers ?? {}).map(([name, driver]) => (
          <li key={name}>
            <b>{name}</b>
            <span class="muted">{driver?.Detected ? driver.HealthDescription : "not found on this machine"}</span>
            <Status
              value={!driver?.Detected ? "off" : driver.Healthy ? "healthy" : "unhealthy"}
              label={!driver?.Detected ? "absent" : driver.Healthy ? "healthy" : "unhealthy"}
            />
          </li>
        ))}
      </ul>
    </Card>
  );
}

function Attributes({ node }: { node: NodeData }) {
  const all = [
    ...Object.entries(node.Attributes).map(([name, value]) => [name, value] as const),
    ...Object.entries(node.Meta ?? {}).map(([name, value]) => [`meta.${name}`, value] as const),
  ];
  return (
    <details class="card">
      <summary>Attributes and metadata ({all.length})</summary>
      <dl class="attributes">
        {all.map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
      </dl>
    </details>
  );
}
