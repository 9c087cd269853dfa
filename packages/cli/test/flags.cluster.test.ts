// Tags: guard
import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { CONNECTION_FLAGS } from "../src/command.js";
import { commands } from "../src/table.js";
import { accessAreas } from "./flags/access.js";
import { allocationAreas } from "./flags/allocations.js";
import { backupAreas } from "./flags/backup.js";
import { Caller, type Stage } from "./flags/caller.js";
import { composeAreas } from "./flags/compose.js";
import { composeCommandAreas } from "./flags/compose-commands.js";
import { csiAreas } from "./flags/csi.js";
import { httpsAreas } from "./flags/https.js";
import { imageAreas } from "./flags/images.js";
import { jobAreas } from "./flags/jobs.js";
import { localAreas } from "./flags/local.js";
import { machineAreas } from "./flags/machines.js";
import { meshAreas } from "./flags/mesh.js";
import { migrationAreas } from "./flags/migration.js";
import { nodeAreas } from "./flags/nodes.js";
import { objectAreas } from "./flags/objects.js";
import { operatorAreas } from "./flags/operator.js";
import { problemAreas } from "./flags/problems.js";
import { startStage, stopStage } from "./flags/stage.js";

// Each function in flags/ calls commands against a real cluster, and asserts what their flags do. The last test fails
// for a flag that none of these calls has passed, or that its command has not read. Later areas use the objects of
// earlier ones.
const AREAS = [
  localAreas,
  accessAreas,
  objectAreas,
  jobAreas,
  composeAreas,
  composeCommandAreas,
  allocationAreas,
  nodeAreas,
  meshAreas,
  httpsAreas,
  problemAreas,
  imageAreas,
  backupAreas,
  machineAreas,
  operatorAreas,
  csiAreas,
  migrationAreas,
].flat();
const steppe = new Caller();
let stage: Stage;

beforeAll(async () => {
  stage = await startStage(steppe, { server: { encrypt: Buffer.alloc(32, 1).toString("base64") } });
});

afterAll(() => stopStage(stage));

test.each(AREAS.map((area) => [area.name, area] as const))("flags of %s", (_name, area) => area(stage));

test("every flag of every command has been used", () => {
  const all = commands.flatMap(({ name, flags = {} }) => Object.keys(flags).map((flag) => `${name} -${flag}`));
  const general = Object.keys(CONNECTION_FLAGS).map((flag) => `-${flag}`);
  expect([...all, ...general].filter((flag) => !steppe.used.has(flag))).toEqual([]);
});
