import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
  chownSync,
  createWriteStream,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";

const SUPERUSER = { username: "postgres", password: "su" };
/** PostgreSQL refuses to run as root. */
const NOBODY = process.getuid?.() === 0 ? { uid: 65_534, gid: 65_534 } : {};

/** One PostgreSQL with its Patroni, with the times that Patroni has where nobody sets them. */
export class PatroniNode {
  readonly name: string;
  readonly #ports: { readonly sql: number; readonly rest: number };
  readonly #programs: string;
  readonly #patroni: string;
  readonly #directory: string;
  #process: ChildProcess | undefined;

  constructor(name: string, options: { directory: string; programs: string; patroni: string; port: number }) {
    this.name = name;
    this.#ports = { sql: options.port, rest: options.port + 1 };
    this.#programs = options.programs;
    this.#patroni = options.patroni;
    this.#directory = join(options.directory, name);
    mkdirSync(this.#directory);
    chmodSync(this.#directory, 0o700);
    if (NOBODY.uid !== undefined) chownSync(this.#directory, NOBODY.uid, NOBODY.gid);
  }

  get sqlPort(): number {
    return this.#ports.sql;
  }

  start(scope: string, consul: string): void {
    const { sql, rest } = this.#ports;
    const at = (port: number): string => `127.0.0.1:${port}`;
    const file = join(this.#directory, "patroni.json");
    const configuration = {
      ...{ scope, name: this.name, consul: { host: consul, register_service: true } },
      restapi: { listen: at(rest), connect_address: at(rest) },
      bootstrap: {
        dcs: { postgresql: { parameters: { max_connections: 20, shared_buffers: "16MB" } } },
        initdb: [{ encoding: "UTF8" }, "data-checksums"],
      },
      postgresql: {
        ...{ listen: at(sql), connect_address: at(sql), bin_dir: this.#programs },
        ...{ data_dir: join(this.#directory, "data"), pgpass: join(this.#directory, "pgpass") },
        authentication: { superuser: SUPERUSER, replication: { username: "replicator", password: "rep" } },
        parameters: { unix_socket_directories: this.#directory, fsync: "off" },
        pg_hba: ["host replication replicator 127.0.0.1/32 md5", "host all all 127.0.0.1/32 md5"],
      },
    };
    writeFileSync(file, JSON.stringify(configuration), { mode: 0o644 });
    const log = createWriteStream(`${this.#directory}.log`, { flags: "a" });
    // Its own directory: the one that the tests run in may be closed to that user, and PostgreSQL would never start.
    this.#process = spawn(this.#patroni, [file], {
      ...{ ...NOBODY, cwd: this.#directory },
      stdio: ["ignore", "pipe", "pipe"],
    });
    this.#process.stdout?.pipe(log, { end: false });
    this.#process.stderr?.pipe(log, { end: false });
  }

  /** Stops Patroni where it stands; its PostgreSQL goes on. */
  pause(): void {
    this.#process?.kill("SIGSTOP");
  }

  /** What a watchdog does to the machine: everything ends at once. */
  async reset(): Promise<void> {
    const patroni = this.#process;
    if (patroni === undefined) return;
    this.#process = undefined;
    const gone = patroni.exitCode === null ? once(patroni, "exit") : undefined;
    for (const pid of processesOf(this.#directory)) process.kill(pid, "SIGKILL");
    await gone;
  }

  log(): string {
    const file = `${this.#directory}.log`;
    return existsSync(file) ? readFileSync(file, "utf8") : "";
  }

  /** The output of a statement; rejects where the database does not take it. */
  async sql(statement: string): Promise<string> {
    const words = ["-h", "127.0.0.1", "-p", String(this.sqlPort), "-U", SUPERUSER.username, "-Atqc", statement];
    const env = { ...process.env, PGPASSWORD: SUPERUSER.password, PGCONNECT_TIMEOUT: "2" };
    const { stdout } = await promisify(execFile)(join(this.#programs, "psql"), [...words, "postgres"], { env });
    return stdout.trim();
  }

  /** Whether it takes a write at this moment. */
  takesWrites(): Promise<boolean> {
    return this.sql("insert into writes values (now())").then(
      () => true,
      () => false,
    );
  }
}

/** The processes that name a directory: Patroni, and the PostgreSQL that it has started in a session of its own. */
function processesOf(directory: string): number[] {
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .map(Number)
    .filter((pid) => {
      try {
        return readFileSync(`/proc/${pid}/cmdline`, "latin1").includes(`${directory}/`);
      } catch {
        // It has ended meanwhile.
        return false;
      }
    });
}
