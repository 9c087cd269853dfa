import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect } from "@jest/globals";

import { buildReleased, withoutReleased } from "../../support/processes/released.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { Life, liveOn } from "../../support/restarts/life.js";
import { missingForRestarts, RestartedNode } from "../../support/restarts/restarted-node.js";

unlessMissing(missingForRestarts ?? withoutReleased).test(
  "such a job that 71f135ec has started is taken over",
  async () => {
    const directory = mkdtempSync(join(tmpdir(), "steppe-released-"));
    const program = await buildReleased("71f135ec", directory);
    const node = await RestartedNode.start({ externalConsul: false, share: 0, program });
    try {
      const life = new Life(node);
      await life.start();
      const before = await life.observe();
      node.enter("");
      await node.restart("SIGTERM", ["servers", "Vault"]);
      await life.settle();
      const after = await life.observe();
      // That release kept no identity, so the task's file gets a new one.
      const kept = (files: string[]) => files.filter((line) => !line.startsWith("side/secrets/nomad_token"));
      expect(kept(after.files)).toEqual(kept(before.files));
      expect([after.processes, after.registrations]).toEqual([before.processes, before.registrations]);
      await liveOn(life);
    } finally {
      await node.dispose();
      rmSync(directory, { recursive: true, force: true });
    }
  },
);
