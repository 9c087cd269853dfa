// `node ingress-resolver.js SOCKET ROUTES`: the name server of an ingress proxy. It answers on a Unix socket from
// the files that the node agent writes. It is no part of the agent, because Caddy holds up all requests while it waits
// for an answer. It exits when its socket is removed, or replaced by that of a successor.
import { randomInt } from "node:crypto";
import { readFileSync } from "node:fs";
import { createServer } from "node:net";

import { closeInheritedFiles, disableDebugger, dropPrivileges, takeOverSocket } from "./detached-process.js";
import { answerIngressQuery } from "./ingress-records.js";

const NOBODY = 65534;
const [socketFile = "", routesDirectory = ""] = process.argv.slice(2);

const readRoute = (name: string): string => readFileSync(`${routesDirectory}/${name}`, "utf8");

// Go sends one query on each connection, without the length that it would have over TCP.
const server = createServer((socket) => {
  socket.on("error", () => undefined);
  socket.once("data", (query: Buffer) => {
    try {
      socket.write(answerIngressQuery(query, readRoute, randomInt(2 ** 30)) ?? "");
    } catch {
      // The route has no file any more. Caddy sees a failed lookup.
    }
    socket.destroy();
  });
});

disableDebugger();
closeInheritedFiles();
process.stdout.on("error", () => undefined);
// Only the image knows the proxy's user, and no other user can reach this directory.
process.umask(0);
await takeOverSocket(server, socketFile, (hasSocket) => {
  if (!hasSocket) process.exit(0);
  // The agent's watchdog reads this, as long as that agent runs.
  if (process.stdout.writable) process.stdout.write(".");
});
// The proxy can change the files, so root does not read them.
if (process.getuid?.() === 0) dropPrivileges(NOBODY, NOBODY);
