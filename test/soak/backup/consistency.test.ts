import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { type DatabaseName, roundTrip, startDatabase } from "../../support/backup/databases.js";
import { BackupSite } from "../../support/backup/site.js";
import { missingPrograms, missingRoot, unlessMissing } from "../../support/prerequisite.js";

const [ROUNDS, CONTROLS] = [20, 5];

unlessMissing(missingRoot ?? missingPrograms("restic", "rclone", "pgbench", "mariadb", "sqlite3")).describe(
  "under steady writes",
  () => {
    let site: BackupSite;

    beforeAll(async () => void (site = await BackupSite.start()));
    afterAll(() => site?.stop());

    async function roundTrips(name: DatabaseName, count: number): Promise<(number | string)[]> {
      const results = [];
      while (results.length < count) results.push(await roundTrip(site, name));
      return results;
    }

    test.each(["postgres", "mariadb", "sqlite"] as const)(
      "each restore of %s has the right sums, unlike a live copy",
      async (name) => {
        await startDatabase(site, name, 100_000);
        const commits = await roundTrips(name, ROUNDS);
        await site.ok(`backup set ${name}_data -method live`);
        const wrong = (await roundTrips(name, CONTROLS)).filter((result) => typeof result === "string");
        await site.ok(`job stop -detach ${name}`);
        process.stderr.write(
          `${name}: commits ${commits.join(" ")}; ${wrong.length} of ${CONTROLS} live copies are wrong\n`,
        );
        expect(commits.filter((count, at) => !(Number(count) > Number(commits[at - 1] ?? 0)))).toEqual([]);
        expect(wrong).not.toEqual([]);
      },
    );
  },
);
