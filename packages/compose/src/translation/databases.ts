import { posix } from "node:path";

import type { KnownImage } from "./context.js";
import { type RedisFiles, redisFilesOf } from "./redis-files.js";
import { type Launch, type MountedFiles, type Start, startOf } from "./start-files.js";

interface Database {
  /** Matches the image's name without its registry and tag. */
  readonly image: RegExp;
  /** Matches the first word of a `command` that still starts the server. */
  readonly server: RegExp;
  /** The image's VOLUME. */
  readonly directory: string;
  /** Matches a line of its configuration up to the name of another directory. */
  readonly setting: RegExp;
  /** Matches the configuration files that it reads by default. */
  readonly files?: RegExp;
  /** The image's WORKDIR. */
  readonly workingDirectory?: string;
}

const POSTGRES_HOME = "/var/lib/postgresql";
const POSTGRES: Database = {
  image: /^(postgres|postgis\/postgis|pgvector\/pgvector|timescale\/timescaledb)$/,
  server: /^postgres$/,
  directory: `${POSTGRES_HOME}/data`,
  setting: /^\s*data_directory[\s=]+/i,
  files: /^\/var\/lib\/postgresql\/.*\/postgresql(\.auto)?\.conf$/,
};
const REDIS: Database = {
  image: /^(redis|valkey\/valkey)$/,
  server: /^(redis|valkey)-server$/,
  directory: "/data",
  setting: /^\s*dir\s+/i,
  workingDirectory: "/data",
};
const RABBITMQ: Database = {
  image: /^rabbitmq$/,
  server: /^rabbitmq-server$/,
  directory: "/var/lib/rabbitmq",
  setting: /^\s*(?:RABBITMQ_)?MNESIA_(?:DIR|BASE)=/,
  files: /^\/etc\/rabbitmq\/rabbitmq-env\.conf$/,
};
const DATABASES: readonly Database[] = [
  POSTGRES,
  REDIS,
  RABBITMQ,
  {
    image: /^(mysql|mariadb|percona)$/,
    server: /^(mysqld|mariadbd)$/,
    directory: "/var/lib/mysql",
    setting: /^\s*datadir\s*=\s*/,
    files: /^\/etc\/my.*\.cnf$/,
  },
  { image: /^mongo$/, server: /^mongod$/, directory: "/data/db", setting: /\bdbpath\s*[:=]\s*/i },
  {
    image: /^couchdb$/,
    server: /couchdb$/,
    directory: "/opt/couchdb/data",
    setting: /^\s*database_dir\s*=\s*/,
    files: /^\/opt\/couchdb\/etc\/.*\.ini$/,
    workingDirectory: "/opt/couchdb",
  },
  {
    image: /^clickhouse(\/clickhouse-server)?$/,
    server: /^clickhouse-server$/,
    directory: "/var/lib/clickhouse",
    // Deeper elements of this name are further disks.
    setting: /^(?: {0,4}|\t|<\w+>)<path>|^path:\s*/,
    files: /^\/etc\/clickhouse-server\/conf.*\.(xml|ya?ml)$/,
  },
];

const NAME_AND_TAG = /^(?:[^/]*[.:][^/]*\/)?(?:(?:docker\/)?library\/)?([^:@]+)(?::([^@]+))?/;

/**
 * Where a well-known database server has its data, by the image's name. The jobs depend on this alone, so that they
 * are the same before and after a node has read the image.
 */
export function databaseDirectory({ image = "", command, entrypoint, environment }: Launch): string | undefined {
  const [, name = "", tag = "latest"] = NAME_AND_TAG.exec(image) ?? [];
  const database = DATABASES.find((known) => known.image.test(name));
  const [program = "-"] = command ?? [];
  if (!database || entrypoint || !(program.startsWith("-") || database.server.test(program))) return undefined;
  if (database !== POSTGRES) return database.directory;
  // The images of PostgreSQL 18 and later have their VOLUME one directory higher.
  const version = Number((/pg(\d+)/.exec(tag) ?? /^(\d+)/.exec(tag))?.[1] ?? Infinity);
  const volume = version >= 18 ? POSTGRES_HOME : database.directory;
  const own = environment?.["PGDATA"];
  return own && !`${own}/`.startsWith(`${volume}/`) ? own : volume;
}

/** As `databaseDirectory`, whatever the service runs. */
export const usualDirectory = (service: Launch): string | undefined =>
  databaseDirectory({ ...service, command: null, entrypoint: null });

/** The options with which these servers take another directory. */
const DIRECTORY_OPTION = /(?:^| )(?:(?:--)?data[_-]directory=|--(?:datadir|dbpath|dir|path)[= ])([^ ]+)/g;
/** PostgreSQL's configuration file overrides this one. */
const PGDATA_OPTION = /(?:^| )(?:-D ?|--pgdata[= ])([^ ]+)/g;
/** These take the name of the server as that of a user, a database or a host. */
const NO_SERVER = /^(echo|printf|chown|install|mkdir|id|psql|pg_\w+|(create|drop|vacuum)(db|user))$/;

const volumeOf = (database: Database, image: KnownImage | undefined): string | undefined =>
  image?.Volumes.find((each) => each === database.directory || (database === POSTGRES && each === POSTGRES_HOME));

export function isDatabaseImage(image: KnownImage): boolean {
  const name = NAME_AND_TAG.exec(image.name)?.[1] ?? "";
  return DATABASES.some((database) => database.image.test(name) || volumeOf(database, image) !== undefined);
}

export interface DatabaseServer {
  readonly directory: string;
  readonly redis: RedisFiles | undefined;
}

export const dataDirectoryOf = (...service: Parameters<typeof databaseServerOf>): string | undefined =>
  databaseServerOf(...service)?.directory;

/** Where a database server has its files, also if only its image or a script shows that it is one. */
export function databaseServerOf(
  { service, image }: { service: Launch; image?: KnownImage | undefined },
  files: MountedFiles,
): DatabaseServer | undefined {
  const name = NAME_AND_TAG.exec(service.image ?? "")?.[1] ?? "";
  const runsDefault = [service.entrypoint ?? [], service.command ?? []].flat()[0]?.startsWith("-") ?? true;
  for (const database of DATABASES) {
    const isNamed = database.image.test(name);
    const volume = isNamed ? usualDirectory(service) : volumeOf(database, image);
    if (volume === undefined) continue;
    const usual = (database === POSTGRES && (image?.DataDirectory || versionDirectory(service))) || volume;
    const environment = { ...service.environment, PGDATA: service.environment?.["PGDATA"] || usual };
    const start = startOf({ ...service, environment }, files, database.files);
    // Any image may declare the VOLUME of Redis.
    const isDefault = isNamed || database !== REDIS || database.server.test(image?.Program ?? "");
    const commands = start.commands.filter(
      (words, at) => (at === 0 && runsDefault && isDefault) || startsServer(database, words, isDefault),
    );
    if (commands.length === 0) continue;
    const words = commands.flat();
    // A script passes on the service's own arguments.
    const passed = words.some((word) => /^\$\{?[@*]/.test(word)) ? (service.command ?? []) : [];
    const chosen = chosenDirectory(database, start, [...words, ...passed].join(" "));
    const first = service.working_dir || (database.workingDirectory ?? "");
    const workingDirectory = posix.resolve("/", first, ...start.directories);
    const redis = database === REDIS ? redisFilesOf([...words, ...passed], start.settings) : undefined;
    // A name that a script computes stays as it is written, so that a change of it counts as a move.
    if (chosen)
      return { directory: posix.resolve("/", /^[$`]/.test(chosen) ? usual : workingDirectory, chosen), redis };
    return { directory: posix.resolve("/", redis ? workingDirectory : usual), redis };
  }
  return undefined;
}

/** `isDefault` says whether the image's entrypoint starts this server. */
function startsServer({ server }: Database, words: readonly string[], isDefault: boolean): boolean {
  const programs = words.map((word) => posix.basename(word).replace(/[_-]safe$/, ""));
  if (programs.includes("pg_ctl")) return words.includes("start");
  // As in `-U postgres` and `gosu postgres`, but not in `sh -c postgres`.
  const isValue = (at: number): boolean => /^(-(?![a-z]*c$)|(go)?su(-exec)?$)/.test(programs[at - 1] ?? "");
  const isEntrypoint = (at: number): boolean =>
    isDefault && programs[at] === "docker-entrypoint.sh" && /^(-|\$[@*])|\.conf$/.test(words[at + 1] ?? "");
  const at = programs.findIndex((program, at) => (server.test(program) && !isValue(at)) || isEntrypoint(at));
  return at >= 0 && !programs.slice(0, at).some((program) => NO_SERVER.test(program));
}

/** What the options, the configuration and the environment say, in the order of the server's precedence. */
function chosenDirectory(database: Database, { settings, variables }: Start, options: string): string | undefined {
  const option = (pattern: RegExp): string | undefined => [...options.matchAll(pattern)].at(-1)?.[1];
  const value = settings.findLast((line) => database.setting.test(line))?.split(database.setting)[1] ?? "";
  const configured = option(DIRECTORY_OPTION) ?? /^["']?([^\s"'<,]+)/.exec(value)?.[1];
  if (database === POSTGRES) return configured ?? option(PGDATA_OPTION) ?? variables.get("PGDATA");
  if (database !== RABBITMQ) return configured;
  return variables.get("RABBITMQ_MNESIA_DIR") || variables.get("RABBITMQ_MNESIA_BASE") || configured;
}

/** The `PGDATA` of the official images from version 18 on, for as long as no node has read the image. */
function versionDirectory({ image = "" }: Launch): string | undefined {
  const version = Number(/(?:^|\/)postgres:(\d+)/.exec(image)?.[1]);
  return version >= 18 ? `${POSTGRES_HOME}/${version}/docker` : undefined;
}

/** Whether one of the paths contains the other. */
export const overlaps = (a: string, b: string): boolean => `${a}/`.startsWith(`${b}/`) || `${b}/`.startsWith(`${a}/`);

/** The volumes and paths of the node that hold a part of `directory`, each with the way from its mount to it. */
export function placesOf(
  directory: string,
  mounts: readonly (readonly (string | undefined)[])[],
): [place: string, path: string][] {
  return mounts.flatMap(([place, target = ""]): [string, string][] =>
    place !== undefined && overlaps(directory, target) ? [[place, posix.relative(target, directory)]] : [],
  );
}
