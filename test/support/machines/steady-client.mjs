// Runs on the desk. Through one server, it writes a variable in a loop and watches it, each request on a new connection
// and with the authority that it had at its start. It prints a line for each request.
import { readFileSync } from "node:fs";
import { request } from "node:https";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

const [host, caFile, token] = process.argv.slice(2);
const options = { host, port: 4646, ca: readFileSync(caFile), headers: { "x-nomad-token": token }, agent: false };

async function send(kind, path, body) {
  const startedMs = Date.now();
  try {
    const response = await new Promise((resolve, reject) =>
      request({ ...options, path, method: body ? "PUT" : "GET" }, resolve)
        .on("error", reject)
        .end(JSON.stringify(body)),
    );
    const received = await text(response);
    if (response.statusCode !== 200) throw new Error(`${response.statusCode} ${received}`);
    console.log(JSON.stringify({ kind, startedMs }));
    return response.headers["x-nomad-index"];
  } catch (error) {
    console.log(JSON.stringify({ kind, startedMs, endedMs: Date.now(), error: error.message }));
    await sleep(200);
  }
}

const write = (count) => send("write", "/v1/var/counter", { Items: { count: String(count) } });

async function watch() {
  for (let index = 1; ;) index = (await send("watch", `/v1/var/counter?index=${index}`)) ?? index;
}

await write(0);
void watch();
for (let count = 1; ; count++) await Promise.all([write(count), sleep(250)]);
