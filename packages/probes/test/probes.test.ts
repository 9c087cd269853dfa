import { createSocket } from "node:dgram";
import { getEventListeners } from "node:events";
import * as http from "node:http";
import * as http2 from "node:http2";
import * as net from "node:net";

import { afterEach, describe, expect, test } from "@jest/globals";

import { until } from "../../../test/support/until.js";
import { probeGrpc } from "../src/grpc-probe.js";
import { probeHttp } from "../src/http-probe.js";
import { probeHttp2 } from "../src/http2-probe.js";
import { probeTcp } from "../src/tcp-probe.js";
import { probeUdp } from "../src/udp-probe.js";

const servers: net.Server[] = [];
const sockets: net.Socket[] = [];
afterEach(() => {
  for (const socket of sockets.splice(0)) socket.destroy();
  for (const server of servers.splice(0)) server.close();
});

async function listen(server: net.Server): Promise<number> {
  servers.push(server.on("connection", (socket) => sockets.push(socket)));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return (server.address() as net.AddressInfo).port;
}

const never = new AbortController().signal;

describe("HTTP", () => {
  test.each([
    [204, "passing"],
    [302, "critical"],
    [429, "warning"],
    [503, "critical"],
  ])("%i is %s", async (code, status) => {
    const port = await listen(http.createServer((_, response) => response.writeHead(code).end()));
    const probe = { url: `http://127.0.0.1:${port}/`, method: "GET", headers: {}, body: "" };
    expect(await probeHttp(probe, 10_000, never)).toMatchObject({ status, code, reached: true });
  });

  test.each([
    ["a 204 with a body", "HTTP/1.1 204 No Content\r\nContent-Length: 2\r\n\r\nok", "passing"],
    ["a body that is longer than announced", "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok\nmore", "passing"],
    ["bare newlines", "HTTP/1.1 200 OK\nContent-Type: text/plain\n\nok", "passing"],
    ["no reason phrase", "HTTP/1.0 200\r\n\r\n", "passing"],
    ["a failure with extra bytes", "HTTP/1.1 503 Down\r\nContent-Length: 0\r\n\r\nno", "critical"],
    ["no HTTP", "ok\n", "critical"],
  ])("a sloppy page: %s", async (_name, text, status) => {
    const port = await listen(net.createServer((socket) => socket.once("data", () => socket.end(text))));
    const probe = { url: `http://127.0.0.1:${port}/`, method: "GET", headers: {}, body: "" };
    expect(await probeHttp(probe, 10_000, never)).toMatchObject({ status });
  });

  test("what was asked for is sent, and only the beginning of the answer is kept", async () => {
    const port = await listen(
      http.createServer((request, response) => {
        request.setEncoding("utf8");
        request.on("data", (body: string) =>
          response.end(`${request.method} ${request.headers["x-a"]} ${body} and more`),
        );
      }),
    );
    const probe = { url: `http://127.0.0.1:${port}/`, method: "POST", headers: { "X-A": ["1", "2"] }, body: "hello" };
    const found = await probeHttp({ ...probe, outputBytesMax: 15 }, 10_000, never);
    expect(found).toMatchObject({ status: "passing", message: "OK", detail: "POST 1, 2 hello" });
  });

  test("redirects are followed as often as told, and secrets stay with their host", async () => {
    const asked: string[] = [];
    const answer: http.RequestListener = ({ method, url = "", headers }, response) => {
      asked.push(`${method} ${url} ${headers.authorization}`);
      const locations: Record<string, string> = { "/a": "/b", "/b": `http://127.0.0.1:${other}/c`, "/loop": "/loop" };
      const location = locations[url];
      if (location === undefined) response.end("here");
      else response.writeHead(302, { location }).end();
    };
    const other = await listen(http.createServer(answer));
    const port = await listen(http.createServer(answer));
    const probe = (path: string, redirectsMax: number) => {
      const headers = { Authorization: ["secret"] };
      const asking = { url: `http://127.0.0.1:${port}${path}`, method: "POST", headers, body: "", redirectsMax };
      return probeHttp(asking, 10_000, never);
    };
    expect(await probe("/a", 2)).toMatchObject({ status: "passing", detail: "here" });
    expect(asked.splice(0)).toEqual(["POST /a secret", "GET /b secret", "GET /c undefined"]);
    expect(await probe("/loop", 3)).toMatchObject({ status: "critical", code: 302 });
    expect(asked).toHaveLength(4);
  });

  test("nobody there, no answer in time, and an address that is none, are critical", async () => {
    const silent = await listen(net.createServer());
    const probe = (url: string) => probeHttp({ url, method: "GET", headers: {}, body: "" }, 200, never);
    for (const url of [`http://127.0.0.1:${silent}/`, "http://127.0.0.1:1/", "nonsense"])
      expect(await probe(url)).toMatchObject({ status: "critical", reached: false, code: 0 });
  });
});

test("TCP: a connection that is accepted is healthy", async () => {
  const port = await listen(net.createServer((socket) => socket.end()));
  expect(await probeTcp("127.0.0.1", port, 10_000)).toMatchObject({ status: "passing" });
  expect(await probeTcp("127.0.0.1", 1, 10_000)).toMatchObject({ status: "critical", reached: false });
});

test("HTTP/2: who answers a ping is healthy", async () => {
  const [port, silent] = [await listen(http2.createServer()), await listen(net.createServer())];
  const probe = (to: number, timeoutMs: number) =>
    probeHttp2({ address: `127.0.0.1:${to}`, tls: false }, timeoutMs, never);
  expect(await probe(port, 20_000)).toMatchObject({ status: "passing", reached: true });
  expect(await probe(silent, 100)).toMatchObject({ status: "critical", reached: false });
  expect(await probe(1, 20_000)).toMatchObject({ status: "critical", reached: false });
});

test("UDP: who answers or keeps silent is healthy, who is not there is not", async () => {
  const socket = createSocket("udp4");
  await new Promise<void>((resolve) => socket.bind(0, "127.0.0.1", resolve));
  const { port } = socket.address();
  expect(await probeUdp("127.0.0.1", port, 50, never)).toMatchObject({ status: "passing" });
  socket.on("message", (_, { port: from }) => socket.send("here", from));
  expect(await probeUdp("127.0.0.1", port, 2 ** 30, never)).toMatchObject({ status: "passing" });
  await new Promise<void>((resolve) => socket.close(resolve));
  expect(await probeUdp("127.0.0.1", port, 2 ** 30, never)).toMatchObject({ status: "critical", reached: false });
  const stopped = new AbortController();
  const probe = probeUdp("127.0.0.1", port, 2 ** 30, stopped.signal);
  stopped.abort();
  expect(await probe).toMatchObject({ status: "critical" });
});

describe("the signal of a check, which lives as long as its task,", () => {
  const page = (port) => ({ url: `http://127.0.0.1:${port}/`, method: "GET", headers: {}, body: "" });

  test.each([
    ["TCP", (port, signal) => probeTcp("127.0.0.1", port, 10_000, signal)],
    ["TLS", (port, signal) => probeTcp("127.0.0.1", port, 10_000, signal, {})],
    ["HTTP", (port, signal) => probeHttp(page(port), 10_000, signal)],
    ["HTTP/2", (port, signal) => probeHttp2({ address: `127.0.0.1:${port}`, tls: false }, 10_000, signal)],
    ["UDP", (port, signal) => probeUdp("127.0.0.1", port, 10, signal)],
  ])("keeps nothing of a %s probe that has ended", async (_name, probe) => {
    const port = await listen(
      net.createServer((socket) => socket.on("error", () => undefined).end("HTTP/1.0 200\r\n\r\n")),
    );
    const { signal } = new AbortController();
    await probe(port, signal);
    await expect(until(() => getEventListeners(signal, "abort").length === 0, "no listener")).resolves.toBe(true);
  });

  test("ends a TCP probe that waits", async () => {
    const stop = new AbortController();
    const finding = probeTcp("127.0.0.1", await listen(net.createServer()), 600_000, stop.signal, {});
    stop.abort();
    expect(await finding).toMatchObject({ status: "critical", detail: expect.stringContaining("aborted") });
  });
});

describe("gRPC", () => {
  /** A health service in a few bytes: a frame with the field `status`, then the trailers. */
  function healthService(status: number, asked: string[]): http2.Http2Server {
    const server = http2.createServer();
    server.on("stream", (stream) => {
      stream.on("data", (chunk: Buffer) => asked.push(chunk.subarray(7).toString()));
      stream.respond({ ":status": 200, "content-type": "application/grpc" }, { waitForTrailers: true });
      stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
      stream.end(Buffer.from([0, 0, 0, 0, 2, 8, status]));
    });
    return server;
  }

  test.each([
    [1, "passing"],
    [2, "critical"],
  ])("status %i is %s", async (status, expected) => {
    const asked: string[] = [];
    const port = await listen(healthService(status, asked));
    const probe = { address: `127.0.0.1:${port}`, service: "db", tls: false };
    expect(await probeGrpc(probe, 20_000)).toMatchObject({ status: expected, reached: true });
    expect(asked).toEqual(["db"]);
  });

  test("nobody there is critical", async () => {
    const found = await probeGrpc({ address: "127.0.0.1:1", service: "", tls: false }, 5_000);
    expect(found).toMatchObject({ status: "critical", reached: false });
  });
});
