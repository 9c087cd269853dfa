// A webhook on loopback, for a machine. Arguments: the port, and a file that gets each request as a line of JSON.
import { appendFileSync } from "node:fs";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";

const [port, file] = process.argv.slice(2);

createServer((request, response) => {
  void text(request).then((body) => {
    appendFileSync(file, `${JSON.stringify({ atMs: Date.now(), path: request.url, body })}\n`);
    response.end();
  });
}).listen(Number(port), "127.0.0.1");
