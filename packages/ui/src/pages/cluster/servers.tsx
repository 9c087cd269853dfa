import type { ServerMembers } from "@steppe/structs";
import { useEffect, useState } from "preact/hooks";

import { AgentCell } from "../../components/agent-cell.js";
import { IfAllowed } from "../../components/if-allowed.js";
import { ActionDialog } from "../../components/dialog.js";
import { MixedBuilds, useMembers } from "../../components/mixed-builds.js";
import { Card, Facts, Page } from "../../components/page.js";
import { Empty } from "../../components/states.js";
import { WhenLoaded } from "../../components/when-loaded.js";
import { Status } from "../../components/status.js";
import { type Column, Table } from "../../components/table.js";
import { Ago } from "../../components/time.js";
import { type Live, useLive } from "../../data/live.js";
import { request } from "../../data/request.js";
import { session } from "../../data/session.js";
import { useStore } from "../../data/store.js";
import { number } from "../../format.js";
import { paths } from "../../paths.js";
import { Link, setQuery } from "../../router.js";

interface ServerHealth {
  readonly ID: string;
  readonly Name: string;
  readonly Address: string;
  readonly SerfStatus: string;
  readonly Version: string;
  readonly Leader: boolean;
  readonly LastTerm: number;
  readonly LastIndex: number;
  readonly LastContact: string;
  readonly Healthy: boolean;
  readonly Voter: boolean;
  readonly StableSince: string;
}

interface ClusterHealth {
  readonly Healthy: boolean;
  readonly FailureTolerance: number;
  readonly Servers: readonly ServerHealth[];
}

/** Raft indexes change with every write and do not support blocking queries, so they are polled. */
const POLL_MS = 2000;

/** The region's servers: the leader, each server's progress, and the failure tolerance. */
export function Servers() {
  const health = useLive<ClusterHealth>({
    path: "/v1/operator/autopilot/health",
    topics: ["Node"],
    // An unhealthy cluster responds with 429 and the normal body.
    acceptStatus: 429,
  });
  const members = useMembers();
  usePolling(health);
  usePolling(members);
  return (
    <Page
      title="Servers"
      actions={
        <IfAllowed do="transferLeadership">
          <Transfer />
        </IfAllowed>
      }
    >
      <MixedBuilds members={members.value} />
      <WhenLoaded live={health}>{(value) => <Health health={value} />}</WhenLoaded>
      <Regions members={members.value} />
    </Page>
  );
}

function usePolling(live: Live<unknown>): void {
  useEffect(() => {
    const timer = setInterval(() => !document.hidden && live.refresh(), POLL_MS);
    return () => clearInterval(timer);
  }, []);
}

function Health({ health }: { health: ClusterHealth }) {
  const leader = health.Servers.find((server) => server.Leader);
  const tolerance = health.FailureTolerance;
  return (
    <>
      <Card>
        <div class="inside">
          <Facts
            facts={[
              ["Cluster", <Status value={health.Healthy ? "healthy" : "unhealthy"} />],
              ["Leader", leader?.Name ?? "none at the moment"],
              ["Term", number(leader?.LastTerm ?? 0)],
              ["Index", number(leader?.LastIndex ?? 0)],
              ["Can fail", tolerance === 0 ? "no server" : tolerance === 1 ? "1 server" : `${tolerance} servers`],
            ]}
          />
        </div>
      </Card>
      <Table
        label="Servers"
        rows={health.Servers}
        to={(row) => paths.server(row.Name)}
        columns={COLUMNS}
        keyOf={(row) => row.ID}
        empty={<Empty title="No servers found" />}
      />
    </>
  );
}

const COLUMNS: readonly Column<ServerHealth>[] = [
  {
    title: "Name",
    width: "minmax(110px, 2fr)",
    render: (row) => (
      <span class="row tight">
        <Link to={paths.server(row.Name)} class="strong">
          {row.Name}
        </Link>
        {row.Leader && <span class="tag good">leader</span>}
      </span>
    ),
    order: (row) => row.Name,
  },
  { title: "Health", width: "110px", render: (row) => <Status value={row.Healthy ? "healthy" : "unhealthy"} /> },
  { title: "Member", width: "100px", render: (row) => <Status value={row.SerfStatus} />, wideOnly: true },
  { title: "Votes", width: "60px", render: (row) => (row.Voter ? "yes" : "not yet"), wideOnly: true },
  { title: "Index", width: "76px", align: "end", render: (row) => number(row.LastIndex) },
  { title: "Term", width: "60px", align: "end", render: (row) => number(row.LastTerm), wideOnly: true },
  {
    title: "Contact",
    width: "90px",
    align: "end",
    render: (row) => (row.Leader ? <span class="muted">–</span> : row.LastContact),
    wideOnly: true,
  },
  { title: "Stable", width: "110px", align: "end", render: (row) => <Ago time={row.StableSince} />, wideOnly: true },
  {
    title: "Address, build",
    width: "minmax(136px, 1.2fr)",
    render: (row) => <AgentCell address={row.Address} build={row.Version} />,
    wideOnly: true,
  },
];

function Transfer() {
  const [confirming, setConfirming] = useState(false);
  return (
    <>
      <button type="button" onClick={() => setConfirming(true)}>
        Hand over leadership
      </button>
      {confirming && (
        <ActionDialog
          title="Hand leadership over?"
          action="Hand it over"
          run={() => request("/v1/operator/raft/transfer-leadership", { method: "PUT" })}
          onClose={() => setConfirming(false)}
        >
          <p>The most up-to-date server takes over within a fraction of a second. You need at least two servers.</p>
        </ActionDialog>
      )}
    </>
  );
}

function Regions({ members }: { members: ServerMembers | undefined }) {
  const { region } = useStore(session);
  const regions = [...new Set((members?.Members ?? []).map((member) => member.Tags["region"] ?? ""))].sort();
  const current = region === "" ? members?.ServerRegion : region;
  if (regions.length < 2) return null;
  return (
    <Card title="Regions">
      <ul class="lines">
        {regions.map((name) => {
          const servers = (members?.Members ?? []).filter((member) => member.Tags["region"] === name);
          return (
            <li key={name}>
              <b>{name}</b>
              <span class="muted">
                {servers.filter(({ Status: status }) => status === "alive").length} of {servers.length} servers alive
              </span>
              {name === current ? (
                <span class="tag">shown</span>
              ) : (
                <button type="button" onClick={() => setQuery("region", name)}>
                  Switch to it
                </button>
              )}
            </li>
          );
        })}
      </ul>
    </Card>
  );
}
