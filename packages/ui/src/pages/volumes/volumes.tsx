import { NS_PER_MS } from "@steppe/shared";
import type { BackupStatus, DynamicHostVolume } from "@steppe/structs";
import { useMemo } from "preact/hooks";

import { Filters } from "../../components/filters.js";
import { NodeLink } from "../../components/node-link.js";
import { Page } from "../../components/page.js";
import { Empty, NoneYet } from "../../components/states.js";
import { WhenLoaded } from "../../components/when-loaded.js";
import { type Column, Table } from "../../components/table.js";
import { Ago } from "../../components/time.js";
import { useLive, useLiveList } from "../../data/live.js";
import { nodesSpec } from "../../data/node-requests.js";
import { usePermissions } from "../../data/permissions.js";
import type { NodeRow } from "../../data/rows.js";
import { session } from "../../data/session.js";
import { useStore } from "../../data/store.js";
import { bytes, matchesQuery, number, shortId } from "../../format.js";
import { useQuery } from "../../router.js";
import { VolumeTabs } from "./volume-tabs.js";

type VolumeRow = Pick<
  DynamicHostVolume,
  "Namespace" | "ID" | "Name" | "PluginID" | "NodePool" | "NodeID" | "CapacityBytes" | "State" | "CreateTime"
> & { readonly nodeName?: string | undefined; readonly backup?: VolumeBackup | undefined };

type VolumeBackup = BackupStatus["Sets"][number]["Volumes"][number] & { readonly problem: string | undefined };

const isRetired = ({ State }: VolumeRow): boolean => State === "retired";

/** The list of dynamic host volumes. */
export function Volumes() {
  const { namespace } = useStore(session);
  const [text, setText] = useQuery("q");
  const volumes = useLive<VolumeRow[]>({
    path: `/v1/volumes?type=host&namespace=${encodeURIComponent(namespace)}`,
    topics: ["HostVolume"],
  });
  const { value } = volumes;
  const nodes = useLiveList<NodeRow>(usePermissions().can("listNodes") ? nodesSpec : undefined).value;
  const nodeNames = useMemo(() => new Map(nodes?.map(({ ID, Name }) => [ID, Name])), [nodes]);
  const backups = useBackups(namespace);
  return (
    <Page title="Volumes" fill aside={value && <span class="count">{number(value.length)}</span>}>
      <VolumeTabs current="host" />
      <WhenLoaded live={volumes}>
        {(rows) =>
          rows.length === 0 ? (
            <NoVolumes />
          ) : (
            <>
              <Filters of="the volumes" by="name, node, plugin or state" text={text} onText={setText} />
              <Table
                rows={rows
                  .map((row) => ({ ...row, nodeName: nodeNames.get(row.NodeID), backup: backups.get(row.ID) }))
                  .sort((a, b) => Number(isRetired(a)) - Number(isRetired(b)) || a.Name.localeCompare(b.Name))
                  .filter((row) =>
                    matchesQuery(
                      text,
                      row.Name,
                      row.ID,
                      row.PluginID,
                      row.State,
                      row.Namespace,
                      row.NodePool,
                      row.nodeName ?? "",
                    ),
                  )}
                label="Volumes"
                columns={COLUMNS}
                fill
                keyOf={(row) => row.ID}
                empty={<Empty title="No volume matches" />}
              />
            </>
          )
        }
      </WhenLoaded>
    </Page>
  );
}

/** By the volume's ID. */
function useBackups(namespace: string): ReadonlyMap<string, VolumeBackup> {
  const spec = { path: `/v1/backup/status?namespace=${encodeURIComponent(namespace)}`, topics: [] };
  const status = useLive<BackupStatus>(usePermissions().can("getBackupStatus") ? spec : undefined).value;
  return useMemo(
    () =>
      new Map(
        status?.Sets.flatMap(({ Volumes, Problems: [problem] }) =>
          Volumes.map((volume) => [volume.ID, { ...volume, problem }]),
        ),
      ),
    [status],
  );
}

function LastBackup({ backup: { Last, Method, problem } }: { readonly backup: VolumeBackup }) {
  if (Method === "off") return <span class="muted">off</span>;
  return (
    <span title={problem}>
      {Last ? <Ago time={Last.TimeMs * NS_PER_MS} /> : <span class="muted">none</span>}{" "}
      {problem && <span class="tag">problem</span>}
    </span>
  );
}

function NoVolumes() {
  return (
    <NoneYet title="There are no host volumes" listedBy="getHostVolume">
      <p>A volume keeps files after an allocation stops. Describe one in a file, and create it on a node:</p>
      <pre>
        <code>{"steppe volume init\nsteppe volume create volume.hcl"}</code>
      </pre>
    </NoneYet>
  );
}

const COLUMNS: readonly Column<VolumeRow>[] = [
  {
    title: "Name",
    width: "minmax(110px, 2.6fr)",
    render: (row) => <strong title={row.Name}>{row.Name}</strong>,
    order: (row) => row.Name,
  },
  { title: "ID", width: "100px", render: (row) => <code>{shortId(row.ID)}</code>, wideOnly: true },
  {
    title: "State",
    width: "minmax(70px, 0.6fr)",
    render: (row) => <span class="tag">{row.State}</span>,
    order: (row) => row.State,
  },
  {
    title: "Namespace",
    width: "minmax(90px, 0.8fr)",
    render: (row) => row.Namespace,
    order: (row) => row.Namespace,
    wideOnly: true,
  },
  {
    title: "Plugin",
    width: "minmax(80px, 0.8fr)",
    render: (row) => row.PluginID || <span class="muted">none</span>,
    order: (row) => row.PluginID,
    wideOnly: true,
  },
  {
    title: "Room",
    width: "90px",
    align: "end",
    render: (row) => (row.CapacityBytes > 0 ? bytes(row.CapacityBytes) : <span class="muted">unknown</span>),
    order: (row) => row.CapacityBytes,
    wideOnly: true,
  },
  {
    title: "Node",
    width: "minmax(90px, 1fr)",
    render: (row) => (row.NodeID === "" ? null : <NodeLink id={row.NodeID} name={row.nodeName} />),
    order: (row) => row.nodeName ?? row.NodeID,
  },
  {
    title: "Last backup",
    width: "minmax(80px, 1fr)",
    render: ({ backup }) => backup && <LastBackup backup={backup} />,
    order: ({ backup }) => backup?.Last?.TimeMs ?? 0,
  },
  {
    title: "Made",
    width: "110px",
    align: "end",
    render: (row) => <Ago time={row.CreateTime} />,
    order: (row) => row.CreateTime,
    wideOnly: true,
  },
];
