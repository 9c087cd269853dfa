import { expect, test } from "@jest/globals";
import { CLUSTER_KEY, FORMER_CLUSTERS_KEY } from "@steppe/peers";

import { areBackupsSuspended } from "../../src/backup/settings.js";

test.each([
  ["the cluster that has set them up", "first", [], false],
  ["that cluster after a recovery with peers.json", "second", ["first"], false],
  ["a recovered cluster that has restored another one's state", "third", ["second"], true],
])("whether backups are suspended in %s", (_name, cluster, former, expected) => {
  const meta = { [CLUSTER_KEY]: cluster, [FORMER_CLUSTERS_KEY]: former };
  const get = (table: string, key: string) => (table === "meta" ? { Value: meta[key] } : { ClusterID: "first" });
  expect(areBackupsSuspended({ get })).toBe(expected);
});
