import { posix } from "node:path";

import type { Service } from "../model/project.js";
import type { Subject } from "./context.js";

interface Database {
  /** Matches the image's name without its registry and tag. */
  readonly image: RegExp;
  /** Matches the first word of a `command` that still starts the server. */
  readonly server: RegExp;
  /** The image's VOLUME. */
  readonly directory: string;
}

const DATABASES: readonly Database[] = [
  {
    image: /^(postgres|postgis\/postgis|pgvector\/pgvector|timescale\/timescaledb)$/,
    server: /^postgres$/,
    directory: "/var/lib/postgresql/data",
  },
  { image: /^(mysql|mariadb|percona)$/, server: /^(mysqld|mariadbd)$/, directory: "/var/lib/mysql" },
  { image: /^mongo$/, server: /^mongod$/, directory: "/data/db" },
  { image: /^(redis|valkey\/valkey)$/, server: /^(redis|valkey)-server$/, directory: "/data" },
  { image: /^rabbitmq$/, server: /^rabbitmq-server$/, directory: "/var/lib/rabbitmq" },
  { image: /^couchdb$/, server: /couchdb$/, directory: "/opt/couchdb/data" },
  { image: /^clickhouse(\/clickhouse-server)?$/, server: /^clickhouse-server$/, directory: "/var/lib/clickhouse" },
];

/**
 * Where a well-known database server has its data, by the image's name. The jobs depend on this alone, so that they
 * are the same before and after a node has read the image.
 */
export function databaseDirectory({ image = "", command, entrypoint, environment }: Service): string | undefined {
  const [, name = "", tag = "latest"] =
    /^(?:[^/]*[.:][^/]*\/)?(?:(?:docker\/)?library\/)?([^:@]+)(?::([^@]+))?/.exec(image) ?? [];
  const database = DATABASES.find((known) => known.image.test(name));
  const [program = "-"] = command ?? [];
  if (!database || entrypoint || !(program.startsWith("-") || database.server.test(program))) return undefined;
  if (!database.server.test("postgres")) return database.directory;
  // The images of PostgreSQL 18 and later have their VOLUME one directory higher.
  const version = Number((/pg(\d+)/.exec(tag) ?? /^(\d+)/.exec(tag))?.[1] ?? Infinity);
  const volume = version >= 18 ? "/var/lib/postgresql" : database.directory;
  const own = environment?.["PGDATA"];
  return own && !`${own}/`.startsWith(`${volume}/`) ? own : volume;
}

/** Any image may declare this VOLUME. The others show the database also if a script starts it. */
const GENERAL_DIRECTORY = "/data";
const POSTGRES_HOME = "/var/lib/postgresql";

/** The directory with the files of a database server, also if only the image shows that it is one. */
export function dataDirectoryOf({ service, image }: Subject): string | undefined {
  const words = [service.entrypoint ?? [], service.command ?? []].flat().flatMap((text) => text.split(/[\s;&]+/));
  const runsDefault = words[0]?.startsWith("-") ?? true;
  const programs = runsDefault ? [image?.Program ?? ""] : words.map((word) => posix.basename(word));
  const isServerOf = (volume: string): boolean =>
    DATABASES.some(
      ({ directory, server }) =>
        directory === (volume === POSTGRES_HOME ? `${volume}/data` : volume) &&
        ((runsDefault && volume !== GENERAL_DIRECTORY) ||
          programs.some((program, at) => server.test(program) && !isValue(at))),
    );
  // As in `pg_dump -U postgres`, but not in `sh -c postgres`.
  const isValue = (at: number): boolean => /^-(?![a-z]*c$)/.test(programs[at - 1] ?? "");
  const directory = databaseDirectory(service) ?? image?.Volumes.find(isServerOf);
  return (directory?.startsWith(POSTGRES_HOME) && service.environment?.["PGDATA"]) || directory;
}
