import type { Service } from "../model/project.js";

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
 * Where a well-known database server has its data, if the service is one. The command line cannot read an image, and
 * Compose keeps the image's VOLUME even if the file mounts nothing there.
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
