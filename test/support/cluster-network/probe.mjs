// Runs as a task, or in a machine's own network. It serves a few ports, and makes the connections that a test asks for
// on a Unix socket, which is reachable from every network namespace.
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { rmSync } from "node:fs";
import { createServer as createHttpServer } from "node:http";
import { connect, createServer } from "node:net";

const [socketFile, id] = process.argv.slice(2);
const CHUNK = Buffer.alloc(64 * 1024);
let isHealthy = true;

/** Responds to a line: "who", "ping", or a number of bytes to send. */
function serve(socket) {
  socket.setNoDelay().on("error", () => socket.destroy());
  socket.on("data", async (data) => {
    const request = String(data).trim();
    if (request === "ping") return socket.write("pong");
    if (request === "who") return socket.end(JSON.stringify({ id, caller: socket.remoteAddress }));
    for (let left = Number(request); left > 0 && !socket.destroyed; left -= CHUNK.length)
      if (!socket.write(CHUNK.subarray(0, left))) await once(socket, "drain").catch(() => undefined);
    socket.end();
  });
}

for (const port of [5432, 7000, 9000]) createServer(serve).listen(port, "0.0.0.0");
createHttpServer((_, response) => response.writeHead(isHealthy ? 200 : 500).end()).listen(8080, "0.0.0.0");
const udpServer = createSocket("udp4").bind(9000);
udpServer.on("message", (_, from) => udpServer.send(id, from.port, from.address));
/** One socket for all requests, so that they are one flow. */
const udpClient = createSocket("udp4").bind(9001);

async function open({ host, port = 9000, timeoutMs = 20_000 }) {
  const socket = connect({ host, port, family: 4, noDelay: true });
  await once(socket, "connect", { signal: AbortSignal.timeout(timeoutMs) }).catch((error) => {
    socket.destroy();
    throw error;
  });
  return socket;
}

const operations = {
  async who(target) {
    const socket = await open(target);
    // A withdrawn permission also cuts a connection that has just been accepted, and the kernel retries for 15 minutes.
    socket.setTimeout(20_000, () => socket.destroy(new Error("the connection was cut")));
    socket.write("who");
    return JSON.parse((await socket.toArray()).join(""));
  },
  async download({ bytes, ...target }) {
    const socket = await open(target);
    const startMs = performance.now();
    socket.write(String(bytes));
    let received = 0;
    for await (const chunk of socket) received += chunk.length;
    return { received, ms: performance.now() - startMs };
  },
  async ping({ count, ...target }) {
    const socket = await open(target);
    const timesMs = [];
    while (timesMs.length < count) {
      const startMs = performance.now();
      socket.write("ping");
      await once(socket, "data");
      timesMs.push(performance.now() - startMs);
    }
    socket.destroy();
    return { timesMs };
  },
  async connect({ count, ...target }) {
    const timesMs = [];
    while (timesMs.length < count) {
      const startMs = performance.now();
      (await open(target)).destroy();
      timesMs.push(performance.now() - startMs);
    }
    return { timesMs };
  },
  async udp({ host, port = 9000, bytes = 1, timeoutMs = 20_000 }) {
    const response = once(udpClient, "message", { signal: AbortSignal.timeout(timeoutMs) });
    udpClient.send(Buffer.alloc(bytes), port, host, () => undefined);
    return { id: String((await response)[0]) };
  },
  health: (request) => ({ isHealthy: (isHealthy = request.isHealthy) }),
  async fetch({ url, method, body }) {
    const response = await fetch(url, { method, body: body && JSON.stringify(body) });
    return { status: response.status, text: await response.text() };
  },
};

async function control(socket) {
  const chunks = [];
  await once(
    socket.on("data", (chunk) => chunks.push(chunk)),
    "end",
  );
  const { operation, ...request } = JSON.parse(chunks.join(""));
  const result = await Promise.resolve(operations[operation](request)).catch((error) => ({
    error: error.name === "AbortError" ? "timeout" : (error.code ?? error.cause?.code),
  }));
  socket.end(JSON.stringify(result));
}

rmSync(socketFile, { force: true });
createServer({ allowHalfOpen: true }, (socket) => void control(socket)).listen(socketFile);
