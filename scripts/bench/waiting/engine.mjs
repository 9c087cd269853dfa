// A Docker engine of the benchmark's own, with one image that holds BusyBox. It has no bridge and no firewall rules.
import { execFileSync } from "node:child_process";
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { request } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";

import { until } from "../api.mjs";
import { endProcess, startProcess, withCleanUp } from "../processes.mjs";

export const IMAGE = "bench/busybox:1";
export const BUSYBOX = ["/usr/bin/busybox", "/bin/busybox"].find((file) => existsSync(file));
const DOCKERD = ["/usr/sbin/dockerd", "/usr/bin/dockerd"].find((file) => existsSync(file));

export const missingBusybox = () => (BUSYBOX === undefined ? "there is no busybox: install busybox-static" : undefined);

export function missingEngine() {
  if (DOCKERD === undefined) return "there is no dockerd";
  // An engine that starts without a bridge deletes this one.
  if (existsSync("/sys/class/net/docker0")) return "a second Docker engine would delete this machine's bridge docker0";
  return missingBusybox();
}

/** Runs `use(endpoint)` while the engine runs. */
export function withEngine(use) {
  // The path of a Unix socket is limited to about 100 bytes, so the checkout may be too deep for it.
  const directory = mkdtempSync(join(tmpdir(), "steppe-bench-"));
  return withCleanUp(directory, async () => {
    const socket = join(directory, "docker.sock");
    const engine = startEngine(directory, socket);
    try {
      await until("the Docker engine", () => send(socket, "GET", "/_ping").catch(() => false));
      await send(socket, "POST", `/images/create?fromSrc=-&repo=${IMAGE}`, imageArchive(directory));
      return await use(`unix://${socket}`);
    } finally {
      await endProcess(engine);
    }
  });
}

function startEngine(directory, socket) {
  const file = join(directory, "daemon.json");
  const settings = {
    hosts: [`unix://${socket}`],
    "data-root": join(directory, "root"),
    "exec-root": join(directory, "exec"),
    pidfile: join(directory, "pid"),
  };
  writeFileSync(file, JSON.stringify(settings));
  const network = ["--bridge=none", "--iptables=false", "--ip-forward=false"];
  return startProcess(DOCKERD, [`--config-file=${file}`, ...network], join(directory, "dockerd.log"));
}

function imageArchive(directory) {
  const root = join(directory, "image");
  mkdirSync(join(root, "bin"), { recursive: true });
  copyFileSync(BUSYBOX, join(root, "bin/busybox"));
  return execFileSync("tar", ["-C", root, "-c", "."], { maxBuffer: Infinity });
}

async function send(socketPath, method, path, body) {
  const response = await new Promise((resolve, reject) =>
    request({ socketPath, method, path, agent: false }, resolve).on("error", reject).end(body),
  );
  const content = await text(response);
  if (response.statusCode !== 200) throw new Error(`Docker: ${method} ${path}: ${response.statusCode} ${content}`);
  return content;
}
