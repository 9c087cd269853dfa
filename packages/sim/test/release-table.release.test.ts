// Each kind of change, with each service that can fail, and each moment of interruption. The kinds of bugs and of
// interruptions, and who gives up first, take turns. `simulateReleases` checks the promises and the exit codes.
import { describe, expect, test } from "@jest/globals";

import { CHANGES, type ScriptedRelease } from "../src/index.js";
import { BUGS, FIRST_FILE, REFUSED_CHANGES, type Role } from "../src/releases/project-file.js";
import { runScript } from "./release-runs.js";

const KINDS = ["killed", "killed and repeated", "lost response", "killed", "election", "killed and repeated"] as const;
const LATE_KILLS = ["killed before an election", "killed in the revert"] as const;
/** The last registration of a release is its first, second or third. */
const MOMENTS = ["none", 1, 2, 3] as const;

/** The first file has no added service. */
const LEFT_OUT: readonly string[] = [...REFUSED_CHANGES, "added service's setting"];
const changes = ["first run", ...Object.keys(CHANGES).filter((name) => !LEFT_OUT.includes(name))];
let [count, left] = [0, 0];

describe.each(changes)("%s", (name) => {
  const newest = ["added service", "moved domain"].includes(name) ? "added" : "worker";
  const roles = ["nothing", "db", "migrate", "web", ...(name === "removed service" ? [] : [newest])];
  const hasMigration = CHANGES[name]?.(FIRST_FILE, 1).services.some(
    ({ role, version }) => role === "migrate" && version > 1,
  );
  const rows = roles.flatMap((role) =>
    MOMENTS.map((moment) => {
      const seed = ++count;
      const kind = moment === "none" ? undefined : KINDS[(seed + Math.floor(seed / 12)) % KINDS.length];
      return {
        role,
        moment,
        seed,
        kind,
        bug: BUGS[(seed + Math.floor(seed / 4) + Math.floor(seed / 20)) % BUGS.length],
      };
    }),
  );

  const leftToServers = roles.flatMap((role) =>
    ["detached", LATE_KILLS[left % 2]].map((kind, at) => {
      const seed = 1000 + (left += at);
      return {
        role,
        moment: hasMigration ? 2 : 1,
        seed,
        kind,
        bug: BUGS[(seed + Math.floor(seed / 4) + at) % BUGS.length],
      };
    }),
  );

  test.each([...rows, ...leftToServers])(
    "$role fails ($bug); interruption: $moment ($kind)",
    async ({ role, moment, seed, kind, bug }) => {
      const release = {
        change: name === "first run" ? "nothing" : name,
        failure: role === "nothing" ? undefined : { role: role as Role, bug },
        interruption: kind && { kind, registration: moment },
      } as ScriptedRelease;
      const releases = name === "first run" ? [release] : [{ change: "nothing" } as const, release];
      const { outcomes } = await runScript({ seed, pullSeconds: seed % 3 === 0 ? 70 : 15, releases });
      const ends = role === "nothing" ? [0] : [1, 2];
      const early = kind === "detached" ? [kind] : ["killed", ...LATE_KILLS].includes(kind) ? ["killed"] : [];
      expect([...ends, ...early]).toContain(outcomes.at(-1)?.end);
    },
  );
});
