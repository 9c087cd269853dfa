// A machine on which Steppe or Nomad runs the probe: container engines, images, bridges, and a server for artifacts.
import { execFileSync, spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
  readdirSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";

import { Machine } from "../node-agent/machine.js";
import { Engines, missingForEngines } from "../containers/engines.js";
import { startPeer } from "../peers/peer.js";
import { Target } from "../peers/target.js";
import { missingPrograms } from "../prerequisite.js";
import { until } from "../until.js";

const CNI_PATH = "/usr/lib/cni";
export const missingForSite =
  missingForEngines ||
  (missingPrograms("docker", "java", "javac", "ip") ?? (existsSync(CNI_PATH) ? undefined : "needs the CNI plugins"));

/** Runs on one machine share its interfaces, so each has its own names and addresses. */
const network = (name: string, second: number) => ({ name, prefix: `10.${second}.1` });
export const BRIDGES = { group: network("view", 214), cni: network("viewc", 215), engine: network("viewd", 216) };

/** Nomad copies the chroot for each task, so this one has only BusyBox, Java and the libraries that Java needs. */
const MAKE_CHROOT = `mkdir -p bin lib lib64; cp /bin/busybox bin; java=$(realpath "$(command -v java)"); ln -s "$java" bin/java
  for library in $(ldd "$java" "\${java%/bin/java}/lib/server/libjvm.so" | grep -o '[[:space:]]/lib[^ ]*' | sort -u); do
    cp --parents --dereference "$library" .
  done`;

/** A `raw_exec` task of another user has to reach its directory. The temporary directory is the test file's own. */
function openTemporaryDirectories(): void {
  for (const name of [".", ...readdirSync(tmpdir())]) chmodSync(join(tmpdir(), name), 0o755);
}

export class Site {
  readonly engines = new Engines();
  readonly directory = mkdtempSync(join(tmpdir(), "steppe-site-"));
  /** Podman's storage is the machine's, so the names are this run's own. */
  readonly images = { app: "localhost/view:app", user: "localhost/view:user" };
  readonly #pause = "localhost/view:pause";
  /** Serves the files of `directory`, and for any other path its name. */
  readonly #files = createServer((request, response) => {
    const file = join(this.directory, basename(request.url ?? ""));
    response.end(existsSync(file) ? readFileSync(file) : basename(file));
  });

  get artifacts(): string {
    return `http://127.0.0.1:${(this.#files.address() as AddressInfo).port}`;
  }

  async start(): Promise<void> {
    const { name, prefix } = BRIDGES.engine;
    execFileSync("ip", ["link", "add", name, "type", "bridge"]);
    execFileSync("ip", ["address", "add", `${prefix}.1/24`, "dev", name]);
    await this.engines.start({ bridge: name });
    await once(this.#files.listen(0, "127.0.0.1"), "listening");
    const own = (file: string): string => fileURLToPath(new URL(file, import.meta.url));
    copyFileSync(own("probe.sh"), join(this.directory, "probe.sh"));
    execFileSync("javac", ["-d", this.directory, own("Probe.java")]);
    for (const name of ["volume", "chroot"]) mkdirSync(join(this.directory, name));
    execFileSync("sh", ["-e", "-c", MAKE_CHROOT], { cwd: join(this.directory, "chroot") });
    this.#writeCniList();
    this.#makeImages();
  }

  async stop(): Promise<void> {
    for (const image of Object.values(this.images)) this.docker("podman", "rmi", "--force", image);
    await this.engines.stop();
    this.#files.closeAllConnections();
    this.#files.close();
    for (const { name } of Object.values(BRIDGES)) {
      spawnSync("ip", ["link", "delete", name]);
      rmSync(`/var/run/cni/${name}`, { recursive: true, force: true });
    }
    rmSync(this.directory, { recursive: true, force: true });
  }

  docker(engine: "docker" | "podman", ...args: string[]): string {
    return execFileSync("docker", ["-H", this.engines.endpoint(engine), ...args], { encoding: "utf8" });
  }

  /** `program`: in place of the node's first agent. */
  async startSteppe(program?: string): Promise<{ machine: Machine; target: Target }> {
    const client = { ...this.#client(), options: { "driver.raw_exec.enable": "true" } };
    const podman = { config: { socket_path: this.engines.endpoint("podman") } };
    const machine = await Machine.start(client, program, { plugin: { docker: this.#dockerPlugin(), podman } });
    openTemporaryDirectories();
    const target = new Target(`http://${machine.cluster.agent("server").http}`, () => machine.cluster.dispose());
    return { machine, target };
  }

  async startNomad(): Promise<Target> {
    const client = { ...this.#client(), options: { "driver.allowlist": "raw_exec,exec,java,docker" } };
    const target = await startPeer("nomad", { name: "node", client, plugin: [{ docker: [this.#dockerPlugin()] }] });
    openTemporaryDirectories();
    await until(async () => {
      const [node] = await target.json<{ Drivers: Record<string, { Healthy: boolean }> }[]>("GET /v1/nodes");
      return ["exec", "java", "docker"].every((name) => node?.Drivers[name]?.Healthy);
    }, "Nomad's drivers");
    return target;
  }

  #client(): object {
    return {
      cpu_total_compute: 10_000,
      cni_path: CNI_PATH,
      cni_config_dir: this.directory,
      bridge_network_name: BRIDGES.group.name,
      bridge_network_subnet: `${BRIDGES.group.prefix}.0/24`,
      // By default Steppe adds IPv6 addresses if the machine has any, and Nomad does not.
      bridge_network_subnet_ipv6: "",
      chroot_env: {
        ...Object.fromEntries(["/bin", "/lib", "/lib64"].map((path) => [join(this.directory, "chroot", path), path])),
        "/etc": "/etc",
        "/usr/lib/jvm": "/usr/lib/jvm",
      },
      host_volume: [{ shared: { path: join(this.directory, "volume") } }],
    };
  }

  #dockerPlugin(): object {
    const gc = [{ image: false, dangling_containers: [{ enabled: false }] }];
    const endpoint = this.engines.endpoint("docker");
    return { config: [{ endpoint, infra_image: this.#pause, gc, volumes: [{ enabled: true }] }] };
  }

  #writeCniList(): void {
    const { name, prefix } = BRIDGES.cni;
    const ipam = {
      type: "host-local",
      subnet: `${prefix}.0/24`,
      routes: [{ dst: "0.0.0.0/0" }],
      dataDir: this.directory,
    };
    const plugins = [{ type: "bridge", bridge: name, isGateway: true, ipam }];
    writeFileSync(join(this.directory, "own.conflist"), JSON.stringify({ cniVersion: "0.4.0", name: "own", plugins }));
  }

  /** BusyBox, with a user `app` who owns `/var/lib/app`. */
  #makeImages(): void {
    const root = join(this.directory, "image");
    const script = `mkdir -p bin etc tmp var/lib/app; chmod 1777 tmp; cp /bin/busybox bin
      for program in $(bin/busybox --list); do [ -e "bin/$program" ] || ln -s busybox "bin/$program"; done
      printf 'root:x:0:0::/root:/bin/sh\\napp:x:1000:1001::/home/app:/bin/sh\\nnobody:x:65534:65534::/:/bin/sh\\n' >etc/passwd
      printf 'root:x:0:\\napp:x:1001:\\n' >etc/group; echo ${this.directory} >etc/run
      chown 1000:1001 var/lib/app; tar -cf ../image.tar .`;
    mkdirSync(root);
    execFileSync("sh", ["-e", "-c", script], { cwd: root });
    for (const engine of ["docker", "podman"] as const) {
      this.importImage(engine, this.images.app);
      this.importImage(engine, this.images.user, "USER app");
    }
    this.importImage("docker", this.#pause, 'ENTRYPOINT ["/bin/sleep", "86400"]');
  }

  /** `changes` are lines of a Dockerfile. */
  importImage(engine: "docker" | "podman", name: string, ...changes: string[]): void {
    const args = ["import", ...["ENV PATH=/bin", ...changes].map((line) => `--change=${line}`)];
    const archive = join(this.directory, "image.tar");
    if (engine === "docker") this.docker(engine, ...args, archive, name);
    else execFileSync("podman", ["--url", this.engines.endpoint(engine), ...args, "--quiet", archive, name]);
  }
}
