import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import type { Socket } from "node:net";

/** Runs in the namespace, and passes the first connection to its parent. It must not read a server's greeting. */
const CONNECTOR = `
const [port, ...hosts] = process.argv.slice(1);
(function next() {
  if (hosts.length === 0) process.exit();
  const socket = require("node:net").connect(Number(port), hosts.shift()).pause();
  socket.on("error", next).on("connect", () => process.send("socket", socket));
})();
process.on("disconnect", () => process.exit());`;

export interface NamespaceTarget {
  readonly nsenter: string;
  /** The file on which the network namespace is mounted. */
  readonly file: string;
  readonly hosts: readonly string[];
  readonly port: number;
}

/** Connects to the first of the hosts that accepts. Node cannot enter a namespace itself, so a child does. */
export function connectInNamespace(target: NamespaceTarget, timeoutMs: number): Promise<Socket | undefined> {
  const { nsenter, file, hosts, port } = target;
  return new Promise((resolve, reject) => {
    // An upgrade may have removed the file that this process runs.
    const node = existsSync(process.execPath) ? process.execPath : `/proc/${process.pid}/exe`;
    const args = [`--net=${file}`, node, "-e", CONNECTOR, String(port), ...hosts];
    const child = spawn(nsenter, args, { stdio: ["ignore", "ignore", "ignore", "ipc"], timeout: timeoutMs });
    child.on("message", (_text, handle) => {
      resolve(handle as Socket | undefined);
      child.kill("SIGKILL");
    });
    child.on("error", reject).on("close", () => resolve(undefined));
  });
}
