import { World } from "../world.js";
import { chance, oneOf, pick } from "../product/steps/choices.js";
import { type Bug, BUGS, type ChangeName, CHANGES, type Role, ROLES } from "./project-file.js";

export const INTERRUPTIONS = [
  "killed",
  "killed and repeated",
  "election",
  "lost response",
  "node down",
  "detached",
  "killed in the revert",
  "killed before an election",
] as const;

export interface ScriptedRelease {
  readonly change: ChangeName;
  /** The next release corrects the bug. */
  readonly failure?: { readonly role: Role; readonly bug: Bug } | undefined;
  /**
   * It comes with the registration of that number, from 1, if the command makes so many. The node with the
   * storage goes down before the command instead, and returns after it. A revert is interrupted at its first step.
   */
  readonly interruption?: { readonly kind: (typeof INTERRUPTIONS)[number]; readonly registration: number } | undefined;
  /**
   * The running image of the web service stops working for good, as after a change of a password: before the command,
   * or only in copies that start from then on. The change has to bring a new image.
   */
  readonly breaksWeb?: "at once" | "at its next start" | undefined;
  /** A crash of the web service comes after its health, if the manual promises that old copies still serve then. */
  readonly crashesLate?: boolean;
  /** The team has given the database a new password, and the file has it. Copies that run keep their connections. */
  readonly changesPassword?: boolean;
  /** The file has a schedule, whose image is new in each release. */
  readonly hasSchedule?: boolean;
  /** If the release succeeds, the team returns to the last one that had succeeded before. */
  readonly rollback?: Pick<ScriptedRelease, "interruption"> | undefined;
}

/** After the last release, a node is away while it runs a migration or a launch. */
export interface Absence {
  /** The service. */
  readonly work: "migrate" | "report";
  readonly cause: "no agent" | "cut off";
  /** From the start of the work. With 0, the servers do not learn of that start. */
  readonly afterMs: number;
  /** From the start of the work until the team tries to run it again. */
  readonly seconds: number;
  /** What the team does with the job or the file before that. */
  readonly reaction: "nothing" | "change" | "stop" | "purge";
}

/** At last the team stops the project. */
export interface Ending {
  /** Before that, all machines lose their power and boot. */
  readonly cutsPower: boolean;
  readonly purges: boolean;
  /** From the stop's request. */
  readonly leaderDiesAfterMs: number | undefined;
}

export interface ReleaseScript {
  readonly seed: number;
  /** How long the servers wait for an image. With a short time they give a release up before the command does. */
  readonly pullSeconds: number;
  /** The first one changes the first file, which has not been released. */
  readonly releases: readonly ScriptedRelease[];
  readonly absence?: Absence | undefined;
  readonly ending?: Ending | undefined;
}

export function releaseScriptOf(seed: number): ReleaseScript {
  const random = new World(seed).randomFor("releases");
  // A stream of its own, so that a seed keeps its changes and failures.
  const daily = new World(seed).randomFor("rollbacks");
  const hasSchedules = chance(daily, 0.5);
  const passwords = new World(seed).randomFor("passwords");
  const crashes = new World(seed).randomFor("late crashes");
  const draw = (number: number): ScriptedRelease => {
    const change = number === 0 ? undefined : pick(random, Object.keys(CHANGES) as ChangeName[]);
    const failure = { role: oneOf(random, ...ROLES), bug: oneOf(random, "crash", ...BUGS) };
    const interruption = { kind: oneOf(random, ...INTERRUPTIONS), registration: oneOf(random, 1, 2, 3) };
    const kind = oneOf(daily, ...(["killed and repeated", "lost response"] as const));
    const rollback = chance(daily, 0.5) ? { interruption: { kind, registration: oneOf(daily, 1, 2) } } : {};
    return {
      change: change ?? "nothing",
      failure: chance(random, number === 0 ? 0.4 : 0.7) ? failure : undefined,
      interruption: chance(random, 0.5) ? interruption : undefined,
      crashesLate: chance(crashes, 0.7),
      changesPassword: number > 0 && chance(passwords, 0.25),
      hasSchedule: hasSchedules && chance(daily, 0.7),
      rollback: chance(daily, 0.8) ? rollback : undefined,
    };
  };
  const pullSeconds = oneOf(random, 15, 15, 70);
  const releases = Array.from({ length: oneOf(random, 2, 3, 4) }, (_, number) => draw(number));
  return { seed, pullSeconds, releases, absence: absenceOf(seed), ending: endingOf(seed) };
}

function endingOf(seed: number): Ending {
  const random = new World(seed).randomFor("endings");
  const leaderDiesAfterMs = oneOf(random, undefined, undefined, 0, 300, 2000);
  return { cutsPower: chance(random, 0.5), purges: chance(random, 0.3), leaderDiesAfterMs };
}

function absenceOf(seed: number): Absence | undefined {
  const random = new World(seed).randomFor("absences");
  if (!chance(random, 0.4)) return undefined;
  return {
    work: oneOf(random, ...(["migrate", "report"] as const)),
    cause: oneOf(random, ...(["no agent", "cut off"] as const)),
    afterMs: oneOf(random, 0, 3000),
    seconds: oneOf(random, 180, 180, 700),
    reaction: oneOf(random, ...(["nothing", "change", "stop", "purge"] as const)),
  };
}
