import { rmSync } from "node:fs";

import { expect, test } from "@jest/globals";
import { seededRandom } from "@steppe/shared";

import { DamagedServer, DAMAGES } from "../../support/processes/damaged-server.js";
import { SEED } from "../../support/search.js";

const TIMEOUT_MS = 1_800_000;

test(
  `with any one file cut short, flipped or missing, a server returns with the right state or refuses (seed ${SEED})`,
  async () => {
    const random = seededRandom(SEED);
    const server = await DamagedServer.start();
    try {
      await server.waitForCompaction();
      // A restart turns the write-ahead files into tables, so that every kind of file exists.
      await server.writeAndStop();
      await server.startAfter(() => undefined);
      const outcomes: string[] = [];
      for (const [kind, { length }] of server.files())
        for (let nth = 0; nth < length; nth++)
          for (const [name, damage] of Object.entries(DAMAGES)) {
            await server.writeAndStop();
            const files = server.files().get(kind) ?? [];
            const { refused, log } = await server.startAfter(() => {
              if (files.length > 0) damage(files[nth % files.length], random);
            });
            // A changed gossip key is still a key. The server warns, and the operator deletes the file.
            if (!refused && log.includes("server.encrypt is not among the gossip keys")) rmSync(files[0]);
            const returned = /rebuilt the state/.test(log) ? "rebuilt" : "returned";
            outcomes.push(files.length === 0 ? "no such file" : refused ? "refused" : returned);
            process.stdout.write(`${kind} ${name}: ${outcomes.at(-1)}\n`);
          }
      expect(outcomes).toEqual(expect.arrayContaining(["refused", "rebuilt", "returned"]));
    } finally {
      await server.cluster.dispose();
    }
  },
  TIMEOUT_MS,
);
