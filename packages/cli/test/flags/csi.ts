import { writeFileSync } from "node:fs";

import { expect } from "@jest/globals";

import { FAKE_NODE, withFakeNode } from "../../../../test/support/csi/fake-node.js";
import type { Stage } from "./caller.js";

const VOLUME = `id = "data"
type = "csi"
plugin_id = "disks"
capacity_min = "1GiB"
capability {
  access_mode = "single-node-writer"
  attachment_mode = "file-system"
}
mount_options { mount_flags = ["noatime"] }
secrets { password = "open-sesame" }
parameters { iops = 100 }
topology_request {
  preferred { topology { segments { zone = "a" } } }
  required {
    topology { segments { zone = "a" } }
    topology { segments { zone = "b", rack = 1 } }
  }
}`;

function csi({ steppe, cluster }: Stage): Promise<void> {
  return withFakeNode(cluster, async ({ controller }) => {
    const lastRequest = () => controller.calls.at(-1)?.request;
    writeFileSync("csi.hcl", VOLUME);
    await steppe.shows("volume create csi.hcl", "Created external volume ext-data with ID data");
    expect(lastRequest()).toEqual({
      name: "data",
      capacity_range: { required_bytes: 2 ** 30, limit_bytes: 0 },
      volume_capabilities: [
        { mount: { fs_type: "", mount_flags: ["noatime"] }, access_mode: { mode: "SINGLE_NODE_WRITER" } },
      ],
      parameters: { iops: "100" },
      secrets: { password: "open-sesame" },
      accessibility_requirements: {
        requisite: [{ segments: { zone: "a" } }, { segments: { zone: "b", rack: "1" } }],
        preferred: [{ segments: { zone: "a" } }],
      },
    });
    for (const line of [
      "status data",
      "status -type=csi data",
      "delete data",
      "deregister -type=csi data",
      "detach data a",
      "snapshot create data s",
    ])
      await steppe.fails(`volume ${line} -namespace=two`, "another namespace has this volume: add -namespace=default");
    await steppe.removes("volume status", "-type=host", "Container Storage Interface");
    await steppe.removes("volume status data", "-short", "Capabilities");
    await steppe.fails("volume status -type=nfs", "-type needs host or csi");
    await steppe.removes("plugin status dis", "-short", "Instances");
    await steppe.adds("plugin status disks", "-verbose", "SupportsClone");

    await steppe.template("volume snapshot create -verbose -secret k=v -parameter p=1 data one", "0.ID", "snap-one");
    expect(lastRequest()).toMatchObject({ secrets: { k: "v", password: "open-sesame" }, parameters: { p: "1" } });
    expect(await steppe.json("volume snapshot create data two")).toMatchObject([{ ID: "snap-two" }]);
    await steppe.formats("volume snapshot list -verbose -plugin=disks -secret k=a=b", "1.ID", "snap-1");
    expect(lastRequest()).toMatchObject({ secrets: { k: "a=b" } });
    await steppe.removes("volume snapshot list -plugin=disks", "-per-page=1", "snap-1");
    await steppe.removes("volume snapshot list -plugin=disks", "-page-token=1", "snap-0");
    await steppe.ok("volume snapshot delete -secret k=v disks snap-one");
    expect(lastRequest()).toEqual({ snapshot_id: "snap-one", secrets: { k: "v" } });
    await steppe.fails("volume snapshot delete -secret open-sesame disks s", /needs KEY=VALUE\n?$/);

    await steppe.sends("volume detach -force data storage", `node=${FAKE_NODE}&force=true`);
    await steppe.sends(`volume detach -yes data ${FAKE_NODE.slice(0, 7)}`, `node=${FAKE_NODE}`);
    // A prefix must never delete a CSI volume.
    await steppe.fails("volume delete -type=csi dat", "volume not found: dat");
    await steppe.ok("volume delete -secret k=v data");
    expect(lastRequest()).toEqual({ volume_id: "ext-data", secrets: { k: "v", password: "open-sesame" } });
    writeFileSync("csi.hcl", `external_id = "ext-old"\n${VOLUME}`);
    await steppe.shows("volume register csi.hcl", 'Volume "data" registered');
    controller.take();
    await steppe.sends("volume deregister -type=csi -force -secret k=v data", /DELETE .*force=true/);
    expect([controller.take(), await steppe.json("volume status -type=csi")]).toEqual([[], []]);
  });
}

export const csiAreas = [csi];
