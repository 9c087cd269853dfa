// Backups need root and restic, so a stand-in records the requests. backup.system.test.ts has the effects.
import { writeFileSync } from "node:fs";

import { expect } from "@jest/globals";

import { hostVolume } from "../destructive/objects.js";
import { type Stage, withServer } from "./caller.js";

const SAVED = {
  BackupID: "b1",
  SetName: "shop",
  Name: "shop_db",
  Snapshot: "feedbeef",
  TimeMs: 1,
  Bytes: 1,
  Method: "live",
};
const SET = { Namespace: "default", Name: "shop", Volumes: [], Results: [{ ID: "b1", Error: "" }], Problems: [] };
const RESPONSES: Record<string, unknown> = {
  "/v1/backup/status": { Schedule: { IntervalMs: 1 }, Location: "/store", PublicKey: "", Sets: [SET], NotCovered: [] },
  "/v1/backup/settings": { TestedNodes: [] },
  "/v1/backup/operation": { ID: "b1", Restored: [], Volumes: [], Jobs: [] },
  "/v1/backups": [SAVED],
};

async function backupSetup(stage: Stage): Promise<void> {
  const { steppe } = stage;
  writeFileSync("s3.env", "\uFEFF# keys\r\nexport RESTIC_PASSWORD_COMMAND='touch x'\r\nP=p$w#1");
  await steppe.fails("setup backup -key my.key -repository sftp:host:/path", "-repository must be");
  await steppe.fails("setup backup -key my.key -repository s3:example.invalid/bucket", "S3 needs -env-file");
  await steppe.fails("setup backup -key my.key -repository /store -env-file s3.env", "-env-file can set only");
  await steppe.fails("setup backup -key my.key -repository /store -every 1s", "-every must be");
  for (const period of ["daily", "weekly", "monthly"])
    await steppe.fails(`setup backup -key my.key -repository /store -keep-${period} 1001`, "from 0 to 1000");
  await steppe.fails("setup backup -key s3.env", "it is not the key file");
  await steppe.onTerminal("setup backup -destroy -yes");
  await steppe.shows(
    "backup env -key my.key -repository /moved -env-file s3.env -state",
    /'\/moved\/state'[^]*='touch x'\nexport P='p\$w#1'/,
  );

  writeFileSync("empty.env", "");
  const missing = `-key my.key -repository ${process.cwd()}/none -env-file empty.env -at b1`;
  for (const line of ["fetch-state state.out", "restore-cluster -force -old-cluster-is-off", "restore-cluster -drill"])
    await steppe.fails(`backup ${line} ${missing}`, /has no backup of a cluster's state|restic .* is not installed/);

  const { id } = await hostVolume(stage, "create", { name: "saved" });
  await steppe.ok("backup set saved -method live");
  await steppe.shows("backup set saved -max-pause 30s", "the method live, and is paused for at most 30s");
  await steppe.ok(`volume delete ${id}`);
}

async function backupOperations({ steppe }: Stage): Promise<void> {
  await withServer(
    (request, response) => response.end(JSON.stringify(RESPONSES[request.url!.split("?")[0]])),
    async (address) => {
      const at = `-address=${address}`;
      await steppe.sends(`setup backup -resume ${at}`, '"Resume":true');
      await steppe.formats(`backup status ${at}`, "Location", "/store");
      await steppe.formats(`backup list ${at}`, "0.BackupID", "b1");
      await steppe.adds(`backup list ${at}`, "-verbose", "feedbeef");
      await steppe.sends(`backup list -state ${at}`, "state=true");
      await steppe.sends(`backup now -state -accept-smaller shop ${at}`, /"AcceptSmaller":true[^]*"State":true/);
      await steppe.sends(`backup check -state ${at}`, '"State":true');
      await steppe.sends(`backup restore shop -as copy ${at}`, '"As":"copy"');
      await steppe.fails(`backup restore shop -as= ${at}`, "-as is empty");
      for (const command of ["backup verify", "backup restore"])
        await steppe.sends(`${command} shop -at b0 ${at}`, '"BackupID":"b0"');
      await steppe.sends(`backup restore shop -old-node-is-off -force ${at}`, '"OldNodeIsOff":true,"Force":true');
      await steppe.sends(`volume move shop -force ${at}`, '"Force":true');
      for (const command of ["backup verify", "backup restore", "volume move"]) {
        await steppe.sends(`${command} shop -node n -volume v -detach ${at}`, '"Node":"n","Volumes":["v"]');
        expect(steppe.requests).not.toContain("status");
      }
      await steppe.adds(`backup check ${at}`, "-detach", "is running");
    },
  );
}

export const backupAreas = [backupSetup, backupOperations];
