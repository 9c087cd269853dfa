import type { CSIVolumeResponse } from "@steppe/structs";
import { useState } from "preact/hooks";

import { ActionDialog } from "../../components/dialog.js";
import { IfAllowed } from "../../components/if-allowed.js";
import { NodeLink } from "../../components/node-link.js";
import { Card, Facts, Page } from "../../components/page.js";
import { Empty } from "../../components/states.js";
import { Status } from "../../components/status.js";
import { type Column, Table } from "../../components/table.js";
import { WhenLoaded } from "../../components/when-loaded.js";
import { useLive } from "../../data/live.js";
import { request } from "../../data/request.js";
import { shortId } from "../../format.js";
import { paths, splitName } from "../../paths.js";
import { Link } from "../../router.js";
import { segmentsText } from "./plugins.js";
import { capacityOf, VolumeStatus } from "./volumes.js";

type Claim = CSIVolumeResponse["Claims"][number];

/** The status of an allocation that has the same colour as each step. */
const STEP_STATUS: Readonly<Record<string, string>> = {
  reserved: "pending",
  attaching: "starting",
  attached: "running",
  detaching: "starting",
};

export function CSIVolumePage({ name }: { name: string }) {
  const { name: id, namespace } = splitName(name);
  const path = `/v1/volume/csi/${encodeURIComponent(id)}`;
  // No event tells of a claim's steps, so this is a blocking query.
  const volume = useLive<CSIVolumeResponse>({ path: `${path}?namespace=${encodeURIComponent(namespace)}`, topics: [] });
  const [detached, setDetached] = useState<Claim>();
  return (
    <Page
      title={id}
      crumbs={[["CSI volumes", paths.csiVolumes]]}
      aside={volume.value && <VolumeStatus volume={volume.value} />}
    >
      <WhenLoaded live={volume}>
        {(row) => (
          <div class="stack">
            <Card title="Claims">
              <Table
                label="Claims"
                rows={row.Claims}
                columns={claimColumns(row, setDetached)}
                keyOf={(claim) => claim.AllocID}
                empty={<Empty title="No allocation has this volume" />}
              />
            </Card>
            {row.Claims.filter(({ Message }) => Message !== "").map(({ AllocID, AllocName, Message }) => (
              <div key={AllocID} class="notice bad" role="alert">
                <strong>{AllocName}</strong>
                <p class="message">{Message}</p>
              </div>
            ))}
            <Card title="About">
              <div class="inside">
                <About volume={row} />
              </div>
            </Card>
          </div>
        )}
      </WhenLoaded>
      {detached && (
        <ActionDialog
          title={`Detach ${id} from node ${shortId(detached.NodeID)}?`}
          action="Detach"
          danger
          run={() => request(`${path}/detach`, { method: "DELETE", query: { namespace, node: detached.NodeID } })}
          onClose={() => setDetached(undefined)}
        >
          <p>
            Do this only if the node is off, or cut off from the storage system. If it is still writing, the volume can
            be damaged.
          </p>
        </ActionDialog>
      )}
    </Page>
  );
}

function About({ volume }: { volume: CSIVolumeResponse }) {
  const lines = (texts: readonly string[], none: string) =>
    texts.length === 0 ? <span class="muted">{none}</span> : texts.map((text) => <div key={text}>{text}</div>);
  const modes = (volume.RequestedCapabilities ?? []).map((each) => `${each.AccessMode} as ${each.AttachmentMode}`);
  return (
    <Facts
      facts={[
        ["Name", volume.Name],
        ["Namespace", volume.Namespace],
        ["Plugin", <Link to={paths.csiPlugin(volume.PluginID)}>{volume.PluginID}</Link>],
        ["External ID", <code>{volume.ExternalID}</code>],
        ["Capacity", capacityOf(volume)],
        ["File system", volume.MountOptions?.FSType || <span class="muted">the plugin's choice</span>],
        ["Capabilities", lines(modes, "none")],
        ["Reachable from", lines((volume.Topologies ?? []).map(segmentsText), "every node")],
      ]}
    />
  );
}

function claimColumns({ Namespace, Allocations }: CSIVolumeResponse, detach: (claim: Claim) => void): Column<Claim>[] {
  const allocations = new Map(Allocations.map((alloc) => [alloc.ID, alloc]));
  const isLeftBehind = ({ Step, AllocID }: Claim): boolean =>
    Step === "attached" && !["pending", "running"].includes(allocations.get(AllocID)?.ClientStatus ?? "");
  return [
    {
      title: "Allocation",
      width: "minmax(110px, 1.4fr)",
      render: (claim) => <Link to={paths.allocation(claim.AllocID)}>{claim.AllocName}</Link>,
    },
    {
      title: "Node",
      width: "minmax(90px, 1fr)",
      render: ({ NodeID, AllocID }) => <NodeLink id={NodeID} name={allocations.get(AllocID)?.NodeName} />,
      wideOnly: true,
    },
    { title: "Access", width: "80px", render: ({ ReadOnly }) => (ReadOnly ? "read" : "write"), wideOnly: true },
    { title: "Step", width: "110px", render: ({ Step }) => <Status value={STEP_STATUS[Step] ?? Step} label={Step} /> },
    {
      title: "Action",
      width: "90px",
      align: "end",
      render: (claim) =>
        isLeftBehind(claim) && (
          <IfAllowed do="detachCSIVolume" in={Namespace}>
            <button type="button" onClick={() => detach(claim)}>
              Detach
            </button>
          </IfAllowed>
        ),
    },
  ];
}
