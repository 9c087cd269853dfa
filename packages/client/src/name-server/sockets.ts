// The sockets are in the group's namespace, so no port of the node is opened.
import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import type { Socket as UdpSocket } from "node:dgram";
import type { Server } from "node:net";

import { NAME_SERVER_ADDRESS, NAME_SERVER_PORT as PORT } from "./messages.js";
import type { NameSockets } from "./queries.js";

/** Runs in the namespace, and passes the two sockets to its parent. */
const OPENER = `
const udp = require("node:dgram").createSocket("udp4").bind(${PORT}, "${NAME_SERVER_ADDRESS}", () => {
  const tcp = require("node:net").createServer().listen(${PORT}, "${NAME_SERVER_ADDRESS}", () => {
    process.send("udp", udp);
    process.send("tcp", tcp);
  });
});
process.on("disconnect", () => process.exit());`;
const OPEN_TIMEOUT_MS = 60_000;

/** Node cannot enter a namespace itself. `enter` is the command prefix that does. */
export function openNameSockets([program = "", ...enter]: readonly string[]): Promise<NameSockets> {
  return new Promise((resolve, reject) => {
    // An upgrade may have removed the file that this process runs.
    const node = existsSync(process.execPath) ? process.execPath : `/proc/${process.pid}/exe`;
    const args = [...enter, node, "-e", OPENER];
    const child = spawn(program, args, { stdio: ["ignore", "ignore", "ignore", "ipc"], timeout: OPEN_TIMEOUT_MS });
    let udp: UdpSocket | undefined;
    let tcp: Server | undefined;
    child.on("message", (kind, handle) => {
      if (kind === "udp") udp = handle as UdpSocket;
      else tcp = handle as Server;
      if (udp && tcp) child.kill("SIGKILL");
    });
    child.on("error", reject).on("exit", () => {
      if (udp && tcp) return resolve({ udp, tcp });
      udp?.close();
      reject(new Error(`cannot listen on ${NAME_SERVER_ADDRESS}:${PORT}`));
    });
  });
}
