// What a release has to know of a group, and cannot read from its job.
import { dataDirectoryOf, placesOf } from "./databases.js";
import type { Mounts } from "./mounts.js";
import type { Unit } from "./roles.js";
import type { Member } from "./task.js";

export interface Traits {
  /** Whether the file writes `failure_action: rollback`, which is otherwise only the default. */
  readonly asksForRollback: boolean;
  readonly hasDatabase: boolean;
  /** The volumes and the paths of the node that hold the files of a database server, each with their path in it. */
  readonly databasePlaces: ReadonlyMap<string, string>;
  readonly unkept: Readonly<Mounts["unkept"]>;
  /** The ports in a database's container that are published on all addresses only by default. */
  readonly databasePortsWithoutAddress: readonly number[];
}

export function traitsOf({ owner }: Unit, members: readonly Member[]): Traits {
  const { deploy, ports = [] } = owner.service;
  const isOpenDatabase = dataDirectoryOf(owner) !== undefined && owner.service["x-ports"] === undefined;
  return {
    asksForRollback: deploy?.update_config?.failure_action === "rollback",
    hasDatabase: members.some(({ subject }) => dataDirectoryOf(subject) !== undefined),
    databasePlaces: new Map(members.flatMap(databasePlacesOf)),
    unkept: members.flatMap(({ mounts }) => mounts.unkept),
    databasePortsWithoutAddress: ports.flatMap(({ host_ip, target }) =>
      isOpenDatabase && !host_ip ? (target ?? []) : [],
    ),
  };
}

function databasePlacesOf({ subject, mounts }: Member): [string, string][] {
  const data = dataDirectoryOf(subject);
  if (data === undefined) return [];
  const all = [
    ...mounts.volumes.map(({ name, target }) => [name, target]),
    ...mounts.binds.map((bind) => bind.split(":")),
    ...mounts.blocks.map(({ source, target }) => [source, target] as (string | undefined)[]),
  ];
  return placesOf(data, all);
}
