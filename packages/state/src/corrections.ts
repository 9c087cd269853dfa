import { APPROVED_VERSIONS_LOG_VERSION, SEALED_SECRETS_LOG_VERSION } from "@steppe/structs";
import type { COMMAND_IDS } from "./commands/ids.js";

interface CorrectionRow {
  /** The first log version whose entries get the correction. */
  readonly since: number;
  /**
   * The commands whose log entries get the correction. Only the command that the entry names counts: `engineWrite` is
   * not listed for `keepStable`, so it registers a job without that correction. Servers of the same log version must
   * agree on this list, so add a new row to correct a further command.
   */
  readonly commands: readonly (typeof COMMAND_IDS)[keyof typeof COMMAND_IDS][];
}

/**
 * Changes to what existing commands do. A stored entry must replay as it was first applied, so a command asks
 * `txn.uses(name)`, and the entry's log version decides.
 *
 * Some servers of log version 6, and all older ones, do not read an entry's version. They read a payload flag with the
 * correction's name, so the codec writes those flags too, and an entry without a version is applied by its flags.
 */
const CORRECTIONS = {
  /** The newest stable version of a job, which `auto_revert` returns to, is never dropped. */
  keepStable: {
    since: 3,
    commands: ["jobRegister", "jobScale", "deploymentStatusUpdate", "deploymentAllocHealth", "multiregionFinish"],
  },
  /** Idle objects, such as a service scaled to 0, prevent a deletion too. */
  keepWanted: { since: 3, commands: ["namespaceDelete", "nodePoolDelete"] },
  /** The claims on sticky volumes are stored. */
  claimVolumes: { since: 3, commands: ["planApply"] },
  /** A plan does not undo what was written after it was made: a `DesiredTransition`, or a deployment's end. */
  keepNewerWrites: { since: 3, commands: ["planApply"] },
  /** A work item with the ID of different work is refused. */
  checkIDs: { since: 3, commands: ["workSubmit"] },
  /** A stop is stored as a new version of the job, instead of marking the current one. */
  asVersion: { since: 4, commands: ["jobDeregister"] },
  /** A plan's `deploymentGoals` are applied. */
  changeGoals: { since: 4, commands: ["planApply"] },
  /** If a quota limits ports, its usage counts the ports. */
  countPorts: { since: 6, commands: ["quotaUpsert"] },
  /**
   * Each group's approved version and count are recorded, a stop or a new count copies no rejected version, and no
   * canary takes the place of a copy with a sticky disk.
   */
  keepApproved: {
    since: APPROVED_VERSIONS_LOG_VERSION,
    commands: [
      "jobRegister",
      "jobScale",
      "jobDeregister",
      "deploymentStatusUpdate",
      "deploymentAllocHealth",
      "deploymentPromote",
      "planApply",
      "multiregionFinish",
    ],
  },
  /** A Compose project drops the versions that only changed a count before it drops a release. */
  keepReleases: {
    since: 8,
    commands: ["jobRegister", "jobScale", "jobDeregister", "deploymentStatusUpdate", "deploymentAllocHealth"],
  },
  /** A new count of a multiregion job waits for no other region, and copies no version that waits for its turn. */
  actAlone: { since: 8, commands: ["jobScale", "jobDeregister"] },
  /** A region that has copied tokens from another counts as bootstrapped. */
  keepBootstrapped: { since: 8, commands: ["aclBootstrap"] },
  /** A machine's row follows the pool of its node. */
  recordMachinePool: { since: 8, commands: ["nodeRegister"] },
  /** A node replaces the hash that a restore has left of its secret. The leader has compared them. */
  replaceHashedSecret: { since: SEALED_SECRETS_LOG_VERSION, commands: ["nodeRegister"] },
  /** A job can name only those stored images that its namespace has. */
  requireImages: { since: 8, commands: ["jobRegister", "multiregionPrepare"] },
  /**
   * A stop treats an unproven deployment like a failed one in all groups, also in one whose old copies have stopped.
   * The stopped job's description names the groups that keep another version.
   */
  holdUnproven: { since: 9, commands: ["jobScale", "jobDeregister"] },
  /** A stop or a count of 0 does not promote a service's version whose canaries are still to come. */
  awaitCanaries: { since: 9, commands: ["jobScale", "jobDeregister"] },
  /** A node that goes down keeps the registrations of services with a volume. The leader deletes those later. */
  keepVolumeServices: { since: 9, commands: ["nodeStatusUpdate"] },
  /** A Compose project keeps its last two healthy releases, however many have failed since. */
  keepProvenReleases: {
    since: 9,
    commands: ["jobRegister", "jobScale", "jobDeregister", "deploymentStatusUpdate", "deploymentAllocHealth"],
  },
  /** A Compose release that its command gives up after the deployment's success still fails that deployment. */
  failAfterSuccess: { since: 9, commands: ["deploymentStatusUpdate"] },
  /** A new count does not become stable with a group that never was, and that its deployment has left out. */
  keepUnstable: { since: 9, commands: ["planApply", "deploymentStatusUpdate"] },
} as const satisfies Record<string, CorrectionRow>;

export type Correction = keyof typeof CORRECTIONS;

const ROWS = Object.entries(CORRECTIONS) as [Correction, CorrectionRow][];

/** The log versions that have introduced corrections. */
export const CORRECTION_VERSIONS: readonly number[] = ROWS.map(([, { since }]) => since);

/** The corrections that a command can get, each with its log version. */
export function correctionsOf(command: string): [name: Correction, since: number][] {
  const rows = ROWS.filter(([, { commands }]) => commands.some((listed) => listed === command));
  return rows.map(([name, { since }]) => [name, since]);
}

/** The corrections that an entry gets: by its log version, or by its flags if it has none. */
export function correctionsInUse(
  available: readonly (readonly [Correction, number])[],
  { payload, logVersion }: { readonly payload: unknown; readonly logVersion: number | undefined },
): Correction[] {
  const flags = payload as Partial<Record<Correction, boolean>>;
  return available
    .filter(([name, since]) => (logVersion === undefined ? flags[name] : logVersion >= since))
    .map(([name]) => name);
}
