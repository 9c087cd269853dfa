// Calls the ingress until its standard input ends, and prints a line for each call. It repeats no request: it sends
// POSTs on new connections and on a kept one, or with "websocket" messages on one upgraded connection. Some new
// connections wait before their request, as those of a distant caller do.
import { once } from "node:events";
import { Agent, request } from "node:https";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "node:tls";

const [host, domain, kind] = process.argv.slice(2);
const options = { host, servername: domain, rejectUnauthorized: false };
let isDone = false;
process.stdin.resume().on("end", () => (isDone = true));

function connectSlowly(_, onConnection) {
  const socket = connect({ ...options, port: 443 }).on("error", onConnection);
  socket.on("close", () => onConnection(new Error("closed before the request")));
  socket.on("secureConnect", () => setTimeout(onConnection, 300, null, socket));
}

async function post(connection) {
  const sent = request({ ...options, ...connection, method: "POST", headers: { host: domain } }).end("order");
  const [response] = await once(sent, "response");
  const serial = response.socket.getPeerCertificate().serialNumber;
  const body = await text(response);
  if (response.statusCode !== 200 || JSON.parse(body).body !== "order")
    throw new Error(`${response.statusCode} ${body}`);
  return { serial, release: JSON.parse(body).release, allocation: JSON.parse(body).allocation };
}

async function repeat(call) {
  while (!isDone) {
    console.log(JSON.stringify(await call().catch((error) => ({ error: error.message }))));
    await sleep(30);
  }
}

if (kind === "websocket") {
  const headers = { host: domain, connection: "Upgrade", upgrade: "websocket" };
  const [, socket] = await once(request({ ...options, headers }).end(), "upgrade");
  const closed = once(socket, "close").then(() => Promise.reject(new Error("closed")));
  await repeat(async () => {
    socket.write("ping");
    await Promise.race([closed, once(socket, "data")]);
    return {};
  });
} else {
  const kept = new Agent({ keepAlive: true });
  const slow = Array(3).fill({ createConnection: connectSlowly });
  await Promise.all([{ agent: false }, { agent: kept }, ...slow].map((connection) => repeat(() => post(connection))));
}
process.exit(0);
