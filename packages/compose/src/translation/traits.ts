// What a release has to know of a group, and cannot read from its job.
import { posix } from "node:path";

import { SCRATCH_DIRECTORY } from "@steppe/structs";

import {
  type DatabaseServer,
  databaseServerOf,
  dataDirectoryOf,
  overlaps,
  placesOf,
  usualDirectory,
} from "./databases.js";
import { mountedFiles } from "./file-copies.js";
import type { Mounts } from "./mounts.js";
import type { Unit } from "./roles.js";
import type { Member } from "./task.js";

const FILES_TRIED_MAX = 16;

export interface Traits {
  /** Whether the file writes `failure_action: rollback`, which is otherwise only the default. */
  readonly asksForRollback: boolean;
  readonly hasDatabase: boolean;
  /** The volumes and the paths of the node that hold the files of a database server, each with their path in it. */
  readonly databasePlaces: ReadonlyMap<string, string>;
  /** The directories of database servers at which nothing is mounted. */
  readonly unmountedDirectories: readonly string[];
  /** The copied file that chooses a database's directory, by its path in the container. */
  readonly directoryFile: string | undefined;
  /** The file from which its Redis loads the data. */
  readonly redisFile: string | undefined;
  readonly unkept: Readonly<Mounts["unkept"]>;
  /** The ports in a database's container that are published on all addresses only by default. */
  readonly databasePortsWithoutAddress: readonly number[];
}

type Database = Member & DatabaseServer;

export function traitsOf({ owner }: Unit, members: readonly Member[]): Traits {
  const { deploy, ports = [] } = owner.service;
  const databases = members.flatMap((member): Database[] => {
    const server = databaseServerOf(member.subject, mountedFiles(member.mounts.copies));
    return server === undefined ? [] : [{ ...member, ...server }];
  });
  databases.forEach(refuseLiveBackup);
  const isOpenDatabase = databases.some(({ subject }) => subject === owner) && owner.service["x-ports"] === undefined;
  return {
    asksForRollback: deploy?.update_config?.failure_action === "rollback",
    hasDatabase: databases.length > 0,
    databasePlaces: new Map(
      databases.flatMap(({ directory, mounts }) => placesOf(directory, sourcesAndTargets(mounts))),
    ),
    unmountedDirectories: databases.filter(isUnmounted).map(({ directory }) => directory),
    directoryFile: databases.map(directoryFileOf).find(Boolean),
    redisFile: databases.find(({ redis }) => redis)?.redis?.loads,
    unkept: members.flatMap(({ mounts }) => mounts.unkept),
    databasePortsWithoutAddress: ports.flatMap(({ host_ip, target }) =>
      isOpenDatabase && !host_ip ? (target ?? []) : [],
    ),
  };
}

/** The file that names the directory, and without which the server would have another. */
function directoryFileOf({ directory, mounts, subject }: Database): string | undefined {
  const files = [...mountedFiles(mounts.copies)];
  return files
    .filter(([, content]) => content.includes(posix.basename(directory)))
    .slice(0, FILES_TRIED_MAX)
    .find((file) => dataDirectoryOf(subject, new Map(files.filter((other) => other !== file))) !== directory)?.[0];
}

function refuseLiveBackup({ directory, mounts, subject }: Database): void {
  if (mounts.volumes.some(({ backup, target }) => backup?.Method === "live" && overlaps(directory, target)))
    subject.refuse(["volumes"], "with `x-backup: live` this database would be restored wrongly. Write `auto`.");
}

const sourcesAndTargets = ({ volumes, binds, blocks }: Mounts): (string | undefined)[][] => [
  ...volumes.map(({ name, target }) => [name, target]),
  ...binds.map((bind) => bind.split(":")),
  ...blocks.map(({ source, target }) => [source, target] as (string | undefined)[]),
];

/** A `tmpfs` or a scratch directory says that the data is not to be kept. */
function isUnmounted({ directory, mounts, subject, redis }: Database): boolean {
  if (redis?.writes.length === 0) return false;
  const targets = [
    ...sourcesAndTargets(mounts).map(([, target]) => target),
    ...mounts.tmpfs.map((entry) => entry.split(":")[0]),
    ...mounts.unkept.map(({ target }) => target),
    // The image's VOLUME gets its volume once a node has read the image.
    ...(subject.image ? [] : [usualDirectory(subject.service)]),
    "/dev/shm",
  ];
  const isMounted = targets.some((target) => target !== undefined && overlaps(directory, target));
  return !isMounted && !SCRATCH_DIRECTORY.test(directory);
}

export const NO_TRAITS: Traits = {
  asksForRollback: false,
  hasDatabase: false,
  databasePlaces: new Map(),
  unmountedDirectories: [],
  directoryFile: undefined,
  redisFile: undefined,
  unkept: [],
  databasePortsWithoutAddress: [],
};
