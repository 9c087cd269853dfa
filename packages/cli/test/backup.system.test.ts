// Tags: never-repeat
// The commands for backups, with ACLs, the real restic, and a directory as the repository.
import { execSync } from "node:child_process";
import { existsSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { createCluster } from "@steppe/testing";

import { missingPrograms, missingRoot, unlessMissing } from "../../../test/support/prerequisite.js";
import { until } from "../../../test/support/until.js";
import { saveManifest } from "../../backup/src/repositories.js";
import { readKeyFile, seedOf } from "../src/handlers/backup/key-file.js";
import { hostVolume } from "./destructive/objects.js";
import { Caller, type Stage } from "./flags/caller.js";
import { startStage, stopStage } from "./flags/stage.js";

const volumesOf = (...names: string[]) =>
  Object.fromEntries(names.map((Source) => [Source, { Name: Source, Type: "host", Source }]));

unlessMissing(missingRoot ?? missingPrograms("restic")).describe("backups", () => {
  const steppe = new Caller();
  let stage: Stage;
  let firstID: string;

  const fileOf = async (name: string): Promise<string> =>
    join((await steppe.json(`volume status ${name}`)).HostPath, "table.db");
  const contentOf = async (name: string): Promise<string> => readFileSync(await fileOf(name), "utf8");
  const problems = async (): Promise<string> => (await steppe.run("backup status")).out;

  async function runShop(group: object = {}, task: object = {}): Promise<void> {
    const Volumes = volumesOf("shop_db", "shop_files");
    const Tasks = [{ Name: "t", Driver: "mock_driver", Config: { run_for: "100h" }, ...task }];
    await stage.cluster.api.put("/v1/jobs", {
      Job: { ID: "shop", Update: { MaxParallel: 0 }, TaskGroups: [{ Name: "g", Volumes, Tasks, ...group }] },
    });
  }

  async function tokenWith(name: string, rules: string): Promise<string> {
    writeFileSync("policy.hcl", rules);
    await steppe.ok(`acl policy apply ${name} policy.hcl`);
    return `-token=${(await steppe.json(`acl token create -policy=${name}`)).SecretID}`;
  }

  beforeAll(async () => {
    stage = await startStage(steppe);
    const node_id = (await steppe.json("node status node-1")).ID;
    for (const name of ["shop_db", "shop_files"]) await hostVolume(stage, "create", { name, node_id });
    await runShop();
  });
  afterAll(() => stopStage(stage));

  test("are set up with a key file that opens the saved state, also after a rotation of the root key", async () => {
    await steppe.shows(
      `setup backup -repository ${resolve("store")} -every 6h -keep-weekly 2`,
      /node-1, node-2[^]*6h[^]*7 daily, 2 weekly/,
    );
    expect(statSync("backup.key").mode & 0o777).toBe(0o600);
    await steppe.ok("operator root keyring rotate -now");
    firstID = /Backup (\w+) has shop_db/.exec(await steppe.ok("backup now"))![1];
    await steppe.ok("backup fetch-state state.snap");
    await steppe.shows("operator snapshot inspect -key backup.key state.snap", "The key opens this snapshot");
    await steppe.fails("backup restore-cluster -old-cluster-is-off", "this cluster has jobs");
    await steppe.fails("backup restore-cluster -force", "add -old-cluster-is-off");
  });

  test("a drill gets the data, runs only the job that is started, and leaves the repository as it is", async () => {
    // The original may add backups to its own repository meanwhile, but makes none of the volumes within six hours.
    const stored = (): string => execSync("find store/volumes-default/snapshots -type f | sort").toString();
    const before = stored();
    await steppe.fails("backup restore-cluster -drill -force", "which is in use");
    const copy = await createCluster({ nodes: 1 });
    try {
      const at = `-address=${copy.address}`;
      const [{ ID: node }] = await steppe.json(`node status ${at}`);
      expect(await steppe.ok(`backup restore-cluster -drill ${at}`)).not.toContain("-resume");
      await steppe.ok(`backup restore shop -node ${node} -old-node-is-off ${at}`);
      const { HostPath, NodeID } = await steppe.json(`volume status shop_db ${at}`);
      expect([NodeID, readFileSync(join(HostPath, "table.db"), "utf8")]).toEqual([node, "rows"]);
      const placed = async () => (await copy.api.get(`/v1/node/${node}/allocations`)).data;
      await steppe.ok(`job eval shop ${at}`);
      expect(await placed()).toEqual([]);
      await steppe.fails(`setup backup -resume ${at}`, "is a drill");
      await steppe.fails(`backup now shop ${at}`, "was restored");
      await steppe.ok(`job start -detach shop ${at}`);
      await until(async () => (await placed()).some(({ ClientStatus }) => ClientStatus === "running"), "the job");
    } finally {
      await copy.stop();
    }
    expect([stored(), await contentOf("shop_db")]).toEqual([before, "rows"]);
  });

  test("a team reaches only its own", async () => {
    await steppe.ok("namespace apply team");
    const team = await tokenWith("team", 'namespace "team" { policy = "write" }\nhost_volume "*" { policy = "write" }');
    for (const line of [
      "list",
      "status",
      "now shop",
      "restore shop -as mine",
      "list -namespace team -state",
      "now -namespace team -state",
    ])
      await steppe.fails(`backup ${line} ${team}`, "Permission denied");
    await steppe.fails(
      `backup restore shop -at ${firstID} -as mine -node node-1 -namespace team ${team}`,
      "has no backup",
    );
    expect(await steppe.json(`backup status -namespace '*' ${team}`)).toMatchObject({ Sets: [], Location: "" });
    const neighbour = await tokenWith(
      "neighbour",
      'namespace "default" { policy = "write" }\nhost_volume "mine_*" { policy = "write" }',
    );
    for (const line of [
      "backup restore shop -as mine",
      "volume move shop -node node-2",
      "backup set shop_db -method off",
    ])
      await steppe.fails(`${line} ${neighbour}`, "shop_db");
    const passwords = [];
    for (const flag of ["", "-namespace team", "-state"])
      passwords.push(/PASSWORD=.*/.exec(await steppe.ok(`backup env ${flag}`))![0]);
    expect(new Set(passwords).size).toBe(3);
  });

  test("a new namespace does not get the backups of a deleted one with its name", async () => {
    const team = `-namespace team -token=${(await steppe.json("acl token create -policy=team")).SecretID}`;
    await hostVolume(stage, "create", { name: "theirs", namespace: "team" });
    await steppe.ok(`backup now theirs ${team}`);
    await steppe.shows(`backup list ${team}`, "theirs");
    for (const line of ["volume delete -namespace team theirs", "namespace delete team", "namespace apply team"])
      await steppe.ok(line);
    await steppe.fails(`backup restore theirs -node node-1 ${team}`, "has no backup");
  });

  test("a volume that is suddenly empty is a problem, and is restored only from a chosen backup", async () => {
    rmSync(await fileOf("shop_db"));
    writeFileSync(await fileOf("shop_files"), "newer");
    expect(await steppe.ok("backup now shop", 2)).toContain("shop_db has suddenly lost its data");
    await steppe.fails("backup restore shop", "with -at");
    await steppe.ok(`backup restore shop -at ${firstID} -volume shop_db`);
    expect([await contentOf("shop_db"), await contentOf("shop_files")]).toEqual(["rows", "newer"]);
    await steppe.ok("backup now shop_db");
    await steppe.fails("backup restore shop", /shop_files is .* older than that of shop_db/);
    await steppe.ok("backup now shop");
    await steppe.ok("backup status");
  });

  test("a move that would leave the job down is refused, and one that is cancelled changes nothing", async () => {
    await steppe.fails("volume move shop_db -node node-2", "also writes to the volume shop_files");
    await runShop({
      Constraints: [{ LTarget: "${node.unique.name}", Operand: "=", RTarget: "node-1" }],
      EphemeralDisk: { Sticky: true },
    });
    await steppe.shows("backup status", /Not covered[^]*the disk of g/);
    await steppe.fails("volume move shop -node node-2", "cannot run on node-2");
    const before = await fileOf("shop_db");
    await steppe.ok("volume move shop -node node-2 -force -detach");
    await steppe.fails("volume delete -force shop_db", "a move is running");
    await steppe.ok("backup cancel shop");
    await until(async () => !(await steppe.ok("volume status")).includes("incoming"));
    expect(await fileOf("shop_db")).toBe(before);
    await runShop({}, { Resources: { MemoryMB: 1_000_000 } });
    await steppe.fails("volume move shop -node node-2", "no room (memory)");
  });

  test("a move is undone if the job gets another volume meanwhile, or the node becomes ineligible", async () => {
    await runShop();
    await hostVolume(stage, "create", { name: "added", node_id: (await steppe.json("node status node-1")).ID });
    await steppe.ok("volume move shop -node node-2 -detach");
    await runShop({ Volumes: volumesOf("shop_db", "shop_files", "added") });
    await steppe.fails("volume move shop -node node-2", /has got the volume added meanwhile.*stay as they were/);
    await runShop();
    await steppe.ok("volume move shop -node node-2 -detach");
    await steppe.ok("node eligibility -disable node-2");
    await steppe.fails("volume move shop -node node-2", "node-2 has become ineligible");
    await steppe.ok("node eligibility -enable node-2");
  });

  test("a backup that is refused keeps no other from being made", async () => {
    const token = await tokenWith(
      "shop",
      'namespace "default" { policy = "write" }\nhost_volume "shop_*" { policy = "write" }',
    );
    expect(await steppe.run(`backup now ${token}`)).toMatchObject({
      code: 1,
      out: expect.stringContaining("has shop_db"),
    });
  });

  test("volumes return after they were deleted with their job, and stay through a restore of the older state", async () => {
    await steppe.ok("operator snapshot save older.snap");
    await steppe.ok("job stop -purge shop");
    for (const name of ["shop_db", "shop_files"])
      await until(async () => (await steppe.run(`volume delete ${name}`)).code === 0);
    await steppe.ok("backup restore shop -node node-2");
    await steppe.ok("operator snapshot restore older.snap");
    expect([await contentOf("shop_db"), await contentOf("shop_files")]).toEqual(["rows", "newer"]);
  });

  test("a directory that is no longer mounted gets no new repository", async () => {
    renameSync("store", "away");
    await steppe.fails("backup now shop", "the repository is gone");
    expect(existsSync("store")).toBe(false);
    renameSync("away", "store");
    await steppe.ok("backup now shop");
  });

  test("old backups expire, and other people's snapshots stay", async () => {
    await steppe.ok("setup backup -keep-daily 1 -keep-weekly 0 -keep-monthly 0");
    const [newest] = await steppe.json("backup list shop");
    const variables = await steppe.ok("backup env");
    const restic = (words: string) =>
      JSON.parse(execSync(`${variables}\necho old | restic -q --json --no-cache ${words}`).toString());
    const saveOld = (tags: string): string =>
      restic(`backup --stdin --time '2001-02-03 04:05:06' --tag ${tags}`).snapshot_id;
    const old = { ...newest, BackupID: "old", TimeMs: 1, Snapshot: saveOld("steppe") };
    const saveStream = (_name, _input, tags) => Promise.resolve(saveOld(tags.join()));
    await saveManifest({ saveStream }, { Seed: seedOf(readKeyFile("backup.key").key) }, [old]);
    const foreign = saveOld("mine");
    await steppe.shows("backup list", /^old /m);
    await steppe.ok("backup check");
    expect(restic("snapshots").flatMap(({ id, time }) => (time.startsWith("2001") ? id : []))).toEqual([foreign]);
    await steppe.ok("backup verify shop");
  });

  test("damage is found by a check and by a trial restore", async () => {
    // A pack also holds data that the newest backup does not use, so all of it is overwritten.
    execSync("shred --force --exact --iterations=0 --zero store/volumes-default/data/*/*");
    expect(await steppe.ok("backup check", 2)).toContain("are damaged");
    await steppe.fails("backup verify shop", "the trial restore has failed");
    expect(await problems()).toMatch(/are damaged[^]*A trial restore of shop has failed/);
  });
});
