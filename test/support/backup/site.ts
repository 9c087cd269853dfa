import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import type { BackupSetStatus, BackupStatus, DynamicHostVolume } from "@steppe/structs";

import { mountExt4, type SmallDisk } from "../nemesis/disk.js";
import { freePorts } from "../ports.js";
import { Processes, steppe } from "../processes/processes.js";
import { until } from "../until.js";

export const S3_SECRET = "the-secret-of-the-bucket";
export const S3_VARIABLES = `AWS_ACCESS_KEY_ID=team\nAWS_SECRET_ACCESS_KEY=${S3_SECRET}\n`;

export interface Ran {
  readonly code: number;
  readonly text: string;
}

export function run(
  program: string,
  args: readonly string[],
  options: object = {},
): Promise<Ran> & { child: ChildProcess } {
  let child!: ChildProcess;
  const ran = new Promise<Ran>((resolve) => {
    child = execFile(program, args, { maxBuffer: 2 ** 26, ...options }, (error, stdout, stderr) =>
      resolve({ code: error ? Number(error.code ?? -1) : 0, text: `${stdout}${stderr}`.trim() }),
    );
  });
  return Object.assign(ran, { child });
}

/** Rejects unless the script succeeds. */
export async function shell(script: string, cwd = "/"): Promise<string> {
  const { code, text } = await run("bash", ["-eo", "pipefail", "-c", script], { cwd });
  if (code !== 0) throw new Error(`${script}\n${text}`);
  return text;
}

/** Real servers, the nodes `a` and `b`, and `rclone serve s3`, with backups set up. Tasks run under `exec`. */
export class BackupSite {
  readonly disks: Record<string, SmallDisk> = {};
  store: ChildProcess | undefined;

  private constructor(
    readonly agents: Processes,
    private readonly port: number,
  ) {}

  /** `diskMB` gives each node's volumes a file system of their own. */
  static async start({ servers = 1, diskMB = 0 } = {}): Promise<BackupSite> {
    const names = [...Array.from({ length: servers }, (_, at) => `s${at + 1}`), "a", "b"];
    const plan = names.map(
      (name) => ({ name, region: "global", role: name.startsWith("s") ? "server" : "client" }) as const,
    );
    const site = new BackupSite(
      await Processes.layOut(plan, { server: { heartbeat_grace: "60s" } }),
      await freePorts(),
    );
    await shell(`chmod 755 . ..; mkdir -p s3/bucket a b`, site.agents.directory);
    if (diskMB > 0)
      for (const node of ["a", "b"]) site.disks[node] = mountExt4(site.path(node, "host_volumes"), diskMB);
    writeFileSync(site.path("s3.env"), S3_VARIABLES);
    site.agents.startAll();
    await Promise.all([site.startStore(), site.agents.waitForNodes("s1", 2)]);
    await site.ok(`setup backup -repository ${site.repository} -env-file s3.env`);
    return site;
  }

  get repository(): string {
    return `s3:http://127.0.0.1:${this.port}/bucket`;
  }

  path(...parts: string[]): string {
    return join(this.agents.directory, ...parts);
  }

  async startStore(): Promise<void> {
    const flags = ["--config=/dev/null", `--addr=127.0.0.1:${this.port}`, `--auth-key=team,${S3_SECRET}`];
    this.store = spawn("rclone", ["serve", "s3", ...flags, this.path("s3")], { stdio: "ignore" });
    await until(async () => (await fetch(`http://127.0.0.1:${this.port}`)).text(), "the store");
  }

  async killStore(): Promise<void> {
    const { store } = this;
    this.store = undefined;
    if (store?.kill("SIGKILL")) await once(store, "exit");
  }

  get #server(): string {
    return this.agents.running().findLast(({ role }) => role === "server")!.name;
  }

  steppe(line: string): ReturnType<typeof run> {
    const env = { ...process.env, NOMAD_ADDR: `http://${this.agents.agent(this.#server).http}` };
    return run(process.execPath, [steppe, ...line.split(" ")], { cwd: this.agents.directory, env });
  }

  async ok(line: string): Promise<string> {
    const { code, text } = await this.steppe(line);
    if (code !== 0) throw new Error(`steppe ${line}: exit code ${code}\n${text}`);
    return text;
  }

  request<T>(path: string, body?: object): Promise<T> {
    return this.agents.json<T>(this.#server, path, body && { method: "PUT", body });
  }

  async set(name: string): Promise<BackupSetStatus> {
    return (await this.request<BackupStatus>("/v1/backup/status")).Sets.find(({ Name }) => Name === name)!;
  }

  volumes(): Promise<DynamicHostVolume[]> {
    return this.request("/v1/volumes?type=host");
  }

  /** The directory of the volume that has this name now. */
  async directoryOf(name: string): Promise<string> {
    const { ID } = (await this.volumes()).find(({ Name }) => Name === name)!;
    return (await this.request<DynamicHostVolume>(`/v1/volume/host/${ID}`)).HostPath;
  }

  async createVolume(Name: string): Promise<string> {
    const Constraints = [{ LTarget: "${node.unique.name}", Operand: "=", RTarget: "a" }];
    await this.request("/v1/volume/host/create", { Volume: { Name, Constraints } });
    return this.directoryOf(Name);
  }

  /** Runs a script as `nobody` on the node `a`, with the volume `NAME_data` at /data. Resolves with its directory. */
  async runJob(ID: string, script: string, task: object = {}): Promise<string> {
    const directory = await this.createVolume(`${ID}_data`);
    const Tasks = [
      {
        Name: "main",
        Driver: "exec",
        Config: { command: "/bin/bash", args: ["-ec", script] },
        KillSignal: "SIGINT",
        Resources: { CPU: 100, MemoryMB: 1024 },
        VolumeMounts: [{ Volume: "data", Destination: "/data" }],
        ...task,
      },
    ];
    const data = {
      Name: "data",
      Type: "host",
      Source: `${ID}_data`,
      AccessMode: "single-node-single-writer",
      Sticky: true,
    };
    await this.request("/v1/jobs", {
      Job: { ID, Update: { MaxParallel: 0 }, TaskGroups: [{ Name: "g", Volumes: { data }, Tasks }] },
    });
    return directory;
  }

  /** What an operation must not leave on the nodes. */
  async leftovers(): Promise<string[]> {
    const volumes = await this.volumes();
    const known = [...volumes.map(({ ID }) => ID), "lost+found", "filler", ".backup"];
    const directories = ["a", "b"].flatMap((node) => [
      this.path(node, "host_volumes"),
      this.path(node, "host_volumes/.backup"),
    ]);
    return [
      ...volumes
        .filter(({ State }) => State !== "ready" && State !== "retired")
        .map(({ Name, State }) => `${Name} is ${State}`),
      ...directories.filter(existsSync).flatMap((each) => readdirSync(each).filter((name) => !known.includes(name))),
      ...frozenCgroups(),
    ];
  }

  async stop(): Promise<void> {
    await this.killStore();
    for (const disk of Object.values(this.disks)) disk.unmount();
    await this.agents.dispose();
  }
}

export function frozenCgroups(): string[] {
  const [parent, file] = existsSync("/sys/fs/cgroup/cgroup.controllers")
    ? ["/sys/fs/cgroup/steppe", "cgroup.freeze"]
    : ["/sys/fs/cgroup/freezer/steppe", "freezer.state"];
  const files = readdirSync(parent).map((name) => join(parent, name, file));
  return files.filter((each) => existsSync(each) && /^(1|FR)/.test(readFileSync(each, "utf8")));
}
