import type { CSIVolumeStub } from "@steppe/structs";

import { Filters } from "../../components/filters.js";
import { Page } from "../../components/page.js";
import { Empty, NoneYet } from "../../components/states.js";
import { Status } from "../../components/status.js";
import { type Column, Table } from "../../components/table.js";
import { WhenLoaded } from "../../components/when-loaded.js";
import { useLive } from "../../data/live.js";
import { session } from "../../data/session.js";
import { useStore } from "../../data/store.js";
import { bytes, matchesQuery, number } from "../../format.js";
import { paths } from "../../paths.js";
import { Link, useQuery } from "../../router.js";
import { VolumeTabs } from "../volumes/volume-tabs.js";

export function CSIVolumes() {
  const { namespace } = useStore(session);
  const [text, setText] = useQuery("q");
  const volumes = useLive<CSIVolumeStub[]>({
    path: `/v1/volumes?type=csi&namespace=${encodeURIComponent(namespace)}`,
    topics: ["CSIVolume", "CSIPlugin"],
  });
  return (
    <Page title="Volumes" fill aside={volumes.value && <span class="count">{number(volumes.value.length)}</span>}>
      <VolumeTabs current="csi" />
      <WhenLoaded live={volumes}>
        {(rows) =>
          rows.length === 0 ? (
            <NoVolumes />
          ) : (
            <>
              <Filters of="the volumes" by="ID, name or plugin" text={text} onText={setText} />
              <Table
                rows={rows.filter((row) => matchesQuery(text, row.ID, row.Name, row.PluginID, row.Namespace))}
                label="CSI volumes"
                columns={COLUMNS}
                fill
                keyOf={(row) => `${row.Namespace}/${row.ID}`}
                to={(row) => paths.csiVolume(row.ID, row.Namespace)}
                empty={<Empty title="No volume matches" />}
              />
            </>
          )
        }
      </WhenLoaded>
    </Page>
  );
}

function NoVolumes() {
  return (
    <NoneYet title="There are no CSI volumes" listedBy="getCSIVolume">
      <p>A CSI volume follows its allocation from node to node. Run your storage system's plugin as a job, then:</p>
      <pre>
        <code>{"steppe volume init -type csi\nsteppe volume create volume.hcl"}</code>
      </pre>
    </NoneYet>
  );
}

export function VolumeStatus({ volume }: { volume: CSIVolumeStub }) {
  if (volume.Deleting) return <Status value="pending" label="deleting" />;
  if (!volume.Schedulable) return <Status value="unhealthy" label="no healthy plugin" />;
  const isUsed = volume.CurrentReaders + volume.CurrentWriters > 0;
  return isUsed ? <Status value="running" label="in use" /> : <Status value="complete" label="free" />;
}

export const capacityOf = ({ Capacity }: CSIVolumeStub) =>
  Capacity > 0 ? bytes(Capacity) : <span class="muted">unknown</span>;

const COLUMNS: readonly Column<CSIVolumeStub>[] = [
  {
    title: "ID",
    width: "minmax(110px, 1.4fr)",
    render: (row) => (
      <Link to={paths.csiVolume(row.ID, row.Namespace)}>
        <strong>{row.ID}</strong>
      </Link>
    ),
    order: (row) => row.ID,
  },
  { title: "State", width: "minmax(130px, 1fr)", render: (row) => <VolumeStatus volume={row} /> },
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
    render: (row) => <Link to={paths.csiPlugin(row.PluginID)}>{row.PluginID}</Link>,
    order: (row) => row.PluginID,
    wideOnly: true,
  },
  { title: "Capacity", width: "100px", align: "end", render: capacityOf, order: (row) => row.Capacity, wideOnly: true },
  ...(["Writers", "Readers"] as const).map((title): Column<CSIVolumeStub> => {
    const order = (row: CSIVolumeStub): number => row[`Current${title}`];
    return { title, width: "90px", align: "end", render: (row) => number(order(row)), order, wideOnly: true };
  }),
];
