import { posix } from "node:path";

import type { Service } from "../model/project.js";
import type { KnownImage } from "./context.js";

/** What decides whether a container is a database server, and where it has its files. */
type Launch = Pick<Service, "image" | "command" | "entrypoint" | "environment" | "working_dir">;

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
export function databaseDirectory({ image = "", command, entrypoint, environment }: Launch): string | undefined {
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
/** The options with which these servers take another directory. */
const DIRECTORY_OPTION = /(?:^| )(?:-D ?|(?:--)?data[_-]directory=|--(?:datadir|dbpath|dir|path)[= ])["']?([^ "']+)/;

/** The directory with the files of a database server, also if only the image shows that it is one. */
export function dataDirectoryOf({
  service,
  image,
}: {
  service: Launch;
  image?: KnownImage | undefined;
}): string | undefined {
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
  if (directory === undefined) return undefined;
  const { PGDATA, RABBITMQ_MNESIA_DIR, RABBITMQ_MNESIA_BASE } = service.environment ?? {};
  const ofEnvironment =
    (directory.startsWith(POSTGRES_HOME) && (PGDATA || image?.DataDirectory || versionDirectory(service))) ||
    (directory.endsWith("/rabbitmq") && (RABBITMQ_MNESIA_DIR || RABBITMQ_MNESIA_BASE));
  const option = DIRECTORY_OPTION.exec(words.join(" "))?.[1];
  // Redis keeps its files in its working directory.
  if (directory === GENERAL_DIRECTORY) return posix.resolve("/", service.working_dir || directory, option ?? "");
  return posix.resolve("/", service.working_dir ?? "", option ?? (ofEnvironment || directory));
}

/** The `PGDATA` of the official images from version 18 on, for as long as no node has read the image. */
function versionDirectory({ image = "" }: Launch): string | undefined {
  const version = Number(/(?:^|\/)postgres:(\d+)/.exec(image)?.[1]);
  return version >= 18 ? `${POSTGRES_HOME}/${version}/docker` : undefined;
}

/** The volumes and paths of the node that hold a part of `directory`, each with the way from its mount to it. */
export function placesOf(
  directory: string,
  mounts: readonly (readonly (string | undefined)[])[],
): [place: string, path: string][] {
  const contains = (outer: string, inner: string): boolean => `${inner}/`.startsWith(`${outer}/`);
  return mounts.flatMap(([place, target = ""]): [string, string][] =>
    place !== undefined && (contains(directory, target) || contains(target, directory))
      ? [[place, posix.relative(target, directory)]]
      : [],
  );
}
