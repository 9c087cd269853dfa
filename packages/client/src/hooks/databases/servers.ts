// Finds the database servers of a container in /proc. What cannot be read there counts as no server.
import { readdir, readFile, readlink } from "node:fs/promises";
import { posix } from "node:path";

import { childrenOf, mountNamespaceOf, readListeners } from "@steppe/linux";

interface Product {
  /** Matches the name of the server's process. */
  readonly program: RegExp;
  /** Matches a file that the server keeps open, and captures its data directory. The others work in that directory. */
  readonly openFile?: RegExp;
  /** Matches an entry of a directory that has its data. */
  readonly entry: RegExp;
}

/** The keys are stored. */
export const PRODUCTS: Readonly<Record<string, Product>> = {
  postgres: { program: /^post(gres|master)$/, entry: /^pg_(xact|clog)$/ },
  mysql: { program: /^(mysqld|mariadbd)$/, entry: /^(ibdata1|mysql\.ibd|aria_log_control)$/ },
  redis: { program: /^(redis|valkey)-server$/, entry: /\.(rdb|aof)$|^appendonlydir$/ },
  mongo: { program: /^mongod$/, openFile: /^(.+)\/mongod\.lock$/, entry: /^WiredTiger$/ },
  rabbitmq: { program: /^beam\.smp$/, openFile: /^(.+)\/msg_stores\/vhosts\//, entry: /^msg_stores$/ },
  couchdb: { program: /^beam\.smp$/, openFile: /^(.+)\/_dbs\.couch$/, entry: /^_dbs\.couch$/ },
  clickhouse: { program: /^clickhouse-serv/, openFile: /^(?!\/proc\/)(.+)\/status$/, entry: /^preprocessed_configs$/ },
};

const INITIALIZER = /^(initdb|mysql_install_d|mariadb-install)$/;
/** These only start a server, or wait beside it. */
const WRAPPER =
  /^((a|ba|da)?sh|.*\.sh|.*entrypoi.*|.*init|tini|su|sudo|runuser|.*d[-_]safe|rabbitmq-.*|epmd|sleep|tail|tee)$/;
const SCRIPT = /^((a|ba|da)?sh|.*\.sh|.*entrypoi.*)$/;
/** Redis 7 splits its log into numbered parts. */
const LOG_PART = /\.\d+\.(base|incr)\.(rdb|aof)$/;
const PROCESSES_MAX = 64;
const THREADS_MAX = 32;
const DESCRIPTORS_MAX = 256;

export interface Server {
  readonly product: string;
  /** In the container, without links. */
  readonly directory: string;
  readonly pid: number;
  /** The append-only file of a Redis in `directory`: "" if it has none, and undefined while it starts or is busy. */
  readonly log?: string | undefined;
  /** The port in the title of a Redis process. */
  readonly port?: string | undefined;
}

export interface Container {
  readonly servers: readonly Server[];
  readonly isInitializing: boolean;
  /** A shell runs, which may yet start a server. */
  readonly hasScript: boolean;
  /** It runs one server, and no application beside it. */
  readonly isDedicated: boolean;
  /** It runs nothing but Redis servers, which convert no files when they start. */
  readonly hasOnlyRedis: boolean;
  /** False for the temporary server of an entrypoint, which others cannot reach. */
  readonly isServing: boolean;
}

/** `root` is the container's first process. */
export async function inspectContainer(root: number): Promise<Container> {
  const namespace = await mountNamespaceOf(root);
  const pids = namespace === undefined ? [] : [root];
  const [servers, others]: [Server[], string[]] = [[], []];
  for (const pid of pids) {
    // A container within the container has other mounts.
    if ((await mountNamespaceOf(pid)) !== namespace) continue;
    const name = (await read(`/proc/${pid}/comm`)).trim();
    const server = await serverOf(pid, name);
    if (server) servers.push(server, ...(await adoptedServers(server)));
    else {
      others.push(name);
      pids.push(...(await childrenOf(pid, THREADS_MAX)).slice(0, PROCESSES_MAX - pids.length));
    }
  }
  const programs = others.filter((name) => !WRAPPER.test(name));
  // A Redis is among these until it has opened its socket.
  const hasApplication = programs.some((name) => !PRODUCTS["redis"]?.program.test(name));
  return {
    servers,
    isInitializing: others.some((name) => INITIALIZER.test(name) || PRODUCTS["mysql"]?.program.test(name)),
    hasScript: others.some((name) => SCRIPT.test(name)),
    isDedicated: servers.length === 1 && programs.length === 0,
    hasOnlyRedis: !hasApplication && servers.every(({ product }) => product === "redis"),
    isServing: servers.length > 0 && (others.length === 0 || (await isReachable(root))),
  };
}

/** A script that starts one server in the background and then executes another leaves the first as that one's child. */
async function adoptedServers(parent: Server): Promise<Server[]> {
  const servers: Server[] = [];
  for (const pid of (await childrenOf(parent.pid, THREADS_MAX)).slice(0, PROCESSES_MAX)) {
    const name = (await read(`/proc/${pid}/comm`)).trim();
    if (PRODUCTS[parent.product]?.program.test(name) && (await isWorker(pid, parent))) continue;
    const server = await serverOf(pid, name);
    if (server) servers.push(server);
  }
  return servers;
}

async function isWorker(pid: number, parent: Server): Promise<boolean> {
  if (parent.product !== "redis")
    return (await target(`/proc/${pid}/cwd`)) === (await target(`/proc/${parent.pid}/cwd`));
  const title = await read(`/proc/${pid}/cmdline`);
  return /^\w+-(rdb|aof|module)/.test(title) || title === (await read(`/proc/${parent.pid}/cmdline`));
}

async function serverOf(pid: number, name: string): Promise<Server | undefined> {
  const candidates = Object.entries(PRODUCTS).filter(([, { program }]) => program.test(name));
  if (candidates.length === 0) return undefined;
  // Before the files are listed: a Redis that waits for requests has loaded its data and opened its log.
  const isIdle = (await read(`/proc/${pid}/wchan`)).includes("poll");
  const descriptors = (await list(`/proc/${pid}/fd`)).map(Number).sort((a, b) => a - b);
  const own = descriptors.filter((fd) => fd > 2).slice(0, DESCRIPTORS_MAX);
  const files = await Promise.all(own.map((fd) => target(`/proc/${pid}/fd/${fd}`)));
  // A server opens its sockets after it has changed its directory.
  if (!files.some((file) => file.startsWith("socket:"))) return undefined;
  for (const [product, { openFile }] of candidates) {
    const directory = openFile
      ? files.map((file) => openFile.exec(file)?.[1]).find(Boolean)
      : await target(`/proc/${pid}/cwd`);
    if (!directory?.startsWith("/") || directory.endsWith(" (deleted)")) continue;
    if (product !== "redis") return { product, directory, pid };
    const file = files.find((each) => (LOG_PART.test(each) || each.endsWith(".aof")) && !/\/temp-[^/]*$/.test(each));
    const log = file && posix.relative(directory, file).replace(LOG_PART, "");
    const port = /^\S+ \S*:(\d+)/.exec(await read(`/proc/${pid}/cmdline`))?.[1];
    return { product, directory, pid, port, log: log ?? (isIdle ? "" : undefined) };
  }
  return undefined;
}

const isReachable = async (pid: number): Promise<boolean> =>
  (await readListeners(pid)).some(({ protocol, address }) => protocol === "tcp" && !/^(127\.|::1$)/.test(address));

const read = (file: string): Promise<string> => readFile(file, "utf8").catch(() => "");
const list = (directory: string): Promise<string[]> => readdir(directory).catch(() => []);
const target = (link: string): Promise<string> => readlink(link).catch(() => "");
