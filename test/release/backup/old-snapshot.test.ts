import { copyFileSync } from "node:fs";
import { join } from "node:path";

import { expect } from "@jest/globals";

import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import { buildReleased, withoutReleased } from "../../support/processes/released.js";
import { cluster, destroy, layOut, server, terminal } from "../../support/processes/restored-cluster.js";

unlessMissing(withoutReleased).test("a snapshot and a server.key of 06cd51e restore into three servers", async () => {
  const names = ["s1", "s2", "s3"];
  await layOut(names.map(server));
  const program = await buildReleased("06cd51e", join(cluster.directory, "released"));
  for (const name of names) cluster.start(name, { program });
  await until(() => cluster.json("s1", "/v1/var/a", { method: "PUT", body: { Items: { v: "secret" } } }));
  const isReadableOnAll = async (): Promise<void> => {
    for (const name of names)
      expect(await until(() => cluster.json(name, "/v1/var/a?stale"))).toMatchObject({ Items: { v: "secret" } });
  };
  await isReadableOnAll();
  await terminal.type("steppe operator snapshot save old.snap; cp s1/keystore/server.key old.key");

  await destroy(...names);
  cluster.startAll();
  const leader = await cluster.waitForLeader("global");
  const follower = names.find((name) => name !== leader) ?? "";
  const restore = `steppe operator snapshot restore -address http://${cluster.agent(follower).http}`;
  expect(await terminal.type(`${restore} old.snap 2>&1 || true`)).toContain("Give the recovery key with -key");
  expect(await terminal.type(`${restore} -force old.snap`)).toContain("cannot open 1 root keys, with 1 variables");
  // The way that the release's manual describes, on a server that does not lead.
  copyFileSync(join(cluster.directory, "old.key"), join(cluster.agent(follower).dataDir, "keystore/old.key"));
  await cluster.kill(follower, "SIGTERM");
  cluster.start(follower);
  await isReadableOnAll();

  await destroy(...names);
  cluster.startAll();
  await cluster.waitForLeader("global");
  expect(await terminal.type(`${restore} -key old.key old.snap`)).toBe("Snapshot Restored\n");
  await isReadableOnAll();
});
