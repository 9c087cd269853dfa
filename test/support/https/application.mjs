// The application behind the ingress. It describes each request, and echoes on an upgraded connection.
import { createServer } from "node:http";
import { text } from "node:stream/consumers";

const { RELEASE: release, NOMAD_ALLOC_ID: allocation, NOMAD_PORT_http: port } = process.env;

async function describe(request, response) {
  if (request.url === "/reset") return request.socket.destroy();
  response.statusCode = release === "bad" ? 500 : 200;
  response.end(JSON.stringify({ release, allocation, headers: request.headers, body: await text(request) }));
}

createServer((request, response) => void describe(request, response))
  .on("upgrade", (_request, socket) => {
    socket.write("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n");
    socket.on("error", () => undefined).pipe(socket);
  })
  .listen(port);
