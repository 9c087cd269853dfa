import { afterAll, beforeAll, test } from "@jest/globals";

import { CsiCluster, missingForCsi } from "../../support/csi/cluster.js";
import {
  FAILURES,
  type Fault,
  faultName,
  prepareFaults,
  PUBLISH_STEPS,
  RELEASE_STEPS,
  runFault,
  runLostNode,
  VICTIMS,
} from "../../support/csi/faults.js";
import { unlessMissing } from "../../support/prerequisite.js";

const FAULTS: readonly Fault[] = [
  ...[...PUBLISH_STEPS, ...RELEASE_STEPS].flatMap((step) => [...FAILURES, ...VICTIMS].map((what) => ({ step, what }))),
  ...PUBLISH_STEPS.flatMap((step) =>
    (["Unavailable", ...VICTIMS] as const).map((what) => ({ step, what, stopped: true })),
  ),
];

const server = (name: string) => ({ name, region: "global", role: "server" }) as const;
const NODES = ["n1", "n2"].map((name) => ({ name, region: "global", role: "client" }) as const);

unlessMissing(missingForCsi).describe("every fault at every step of a CSI volume leaves nothing published", () => {
  let cluster: CsiCluster;

  beforeAll(async () => {
    cluster = await CsiCluster.start([...["s1", "s2", "s3"].map(server), ...NODES]);
    await prepareFaults(cluster);
  });
  afterAll(() => cluster.dispose());

  for (const fault of FAULTS) test(faultName(fault), () => runFault(cluster, fault));
});

unlessMissing(missingForCsi).test(
  "a volume leaves a node that has missed its heartbeats only by `volume detach`",
  async () => {
    const cluster = await CsiCluster.start([server("s"), ...NODES], {
      min_heartbeat_ttl: "10s",
      heartbeat_grace: "10s",
    });
    try {
      await prepareFaults(cluster);
      await runLostNode(cluster, () => Promise.resolve());
    } finally {
      await cluster.dispose();
    }
  },
);
