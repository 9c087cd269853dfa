import http from "node:http";
import net, { type AddressInfo } from "node:net";

import { afterEach, describe, expect, test } from "@jest/globals";
import { type Logger, systemClock } from "@steppe/shared";
import fc from "fast-check";

import { closeServer, createHttpServer, listen } from "../../pipeline/src/server/http-server.js";
import type { RequestServer, Responder } from "../../pipeline/src/messages/request-server.js";
import { bodyResponse } from "../../pipeline/src/messages/response.js";
import { batchRequests } from "../src/report-server/batched-requests.js";
import { HttpLimiter } from "../../pipeline/src/limits/http-limiter.js";

/** Says what it has been asked, so that two roads to it can be compared. */
const echo: Responder = async (request) => {
  // Some go away in the midst of one.
  const body = await request.readBody().catch(() => undefined);
  const { method, path, query } = request;
  const headers = { type: request.header("content-type"), token: request.header("authorization") };
  const said = { method, path, query: query.text, body: body?.toString() ?? "", headers };
  return bodyResponse(201, Buffer.from(JSON.stringify(said)), "application/json", { "X-Own": "1" });
};
const echoes: RequestServer = {
  find: (path) => (path.startsWith("/nowhere") ? undefined : echo),
  notFound: () => bodyResponse(404, Buffer.from("nothing there"), "text/plain"),
};

const none = (): void => undefined;
const logger = { debug: none, info: none, warn: none, error: none } as unknown as Logger;

const servers: http.Server[] = [];
afterEach(() => Promise.all(servers.splice(0).map((server) => closeServer(server, 0))));

async function start(gathers?: (start: string) => boolean, limiter?: HttpLimiter): Promise<number> {
  const options = {
    ...{ pipeline: echoes, logger, limiter },
  };
  const fastPath = gathers && ((http: http.Server) => batchRequests(http, { ...options, accepts: gathers }));
  const server = createHttpServer({ ...options, ...(fastPath && { fastPath }) });
  servers.push(server);
  return ((await listen(server, "127.0.0.1", 0)) as AddressInfo).port;
}

const isReport = (start: string): boolean => start.startsWith("POST /report");

const LAST = "GET /last HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n";

/** Sends one request after the other, each in these pieces and when the one before is answered; returns all that comes back. */
function talk(port: number, conversation: readonly (readonly string[])[]): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = net.connect({ port, host: "127.0.0.1", noDelay: true });
    let answer = "";
    let [at, answers] = [0, 0];
    let pieces: string[] = [];
    const write = (): void => {
      const piece = pieces.shift();
      // Whoever has been refused is cut off in the midst of what it says.
      if (piece === undefined) next();
      else if (socket.writable) socket.write(piece, "latin1", () => setTimeout(write, 5));
    };
    const next = (): void => {
      // Some answers come before their request is over.
      if (pieces.length > 0 || answers < at) return;
      pieces = [...(conversation[at] ?? (at === conversation.length ? [LAST] : []))];
      at++;
      if (pieces.length > 0) write();
    };
    socket.on("data", (chunk) => {
      answer += chunk.toString("latin1");
      if (!/(\}|there|unchanged)$/.test(answer)) return;
      answers++;
      next();
    });
    socket.on("error", (error: NodeJS.ErrnoException) => {
      if (error.code !== "ECONNRESET" && error.code !== "EPIPE") reject(error);
    });
    socket.on("close", () => resolve(answer));
    next();
  });
}

/** Answers without what depends on the moment. */
const undated = (answer: string): string => answer.replace(/^Date: .*\r\n/gm, "");

const post = (path: string, body: string, ...headers: string[]): string =>
  [`POST ${path} HTTP/1.1`, "Host: h", ...headers, `Content-Length: ${Buffer.byteLength(body)}`, "", body].join("\r\n");

const plain = post("/report/1", '{"a": 1}', "Content-Type: application/json", "Authorization: Bearer x");

/** Whatever this side of HTTP knows, and what it must leave to Node. */
const requests: Readonly<Record<string, string>> = {
  plain,
  "kept alive": post("/report/2", "{}", "connection: Keep-Alive"),
  "an empty body": post("/report/3", ""),
  "a query": post("/report/4?x=1", "{}"),
  "another path": post("/other", "{}"),
  "nothing there": post("/nowhere", "{}"),
  GET: "GET /report HTTP/1.1\r\nHost: h\r\n\r\n",
  chunked: "POST /report HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n",
  "a wait for 100": post("/report/5", "{}", "Expect: 100-continue"),
  "a header twice": post("/report/6", "{}", "X-A: 1", "X-A: 2"),
  "two lengths": post("/report/7", "{}", "Content-Length: 1"),
  "both a length and chunks": post("/report/8", "0\r\n\r\n", "Transfer-Encoding: chunked"),
  "no host": "POST /report HTTP/1.1\r\nContent-Length: 0\r\n\r\n",
  "HTTP/1.0": "POST /report HTTP/1.0\r\nHost: h\r\nContent-Length: 2\r\n\r\n{}",
  "a folded header": post("/report/9", "{}", "X-A: 1\r\n 2"),
  "a space before the colon": post("/report/10", "{}", "X-A : 1"),
  "a bare line feed": "POST /report HTTP/1.1\nHost: h\nContent-Length: 2\n\n{}",
  "a length that is none": "POST /report HTTP/1.1\r\nHost: h\r\nContent-Length: 0x2\r\n\r\n{}",
  "a length with a sign": "POST /report HTTP/1.1\r\nHost: h\r\nContent-Length: +2\r\n\r\n{}",
  "a null byte": post("/report/11", "{}", "X-A: \0"),
  "its end": post("/report/12", "{}", "Connection: close"),
  garbage: "POST /report what\r\n\r\n",
  "an upgrade": post("/report/13", "{}", "Connection: upgrade", "Upgrade: h2c"),
  "a page of another site": post("/report/14", "{}", "Origin: https://evil.example"),
  "a page of another site, as new browsers say": post("/report/15", "{}", "Sec-Fetch-Site: cross-site"),
};

describe("what is gathered is answered as Node's own server would", () => {
  test.each(Object.keys(requests))("%s", async (name) => {
    const [gathering, usual] = [await start(isReport), await start()];
    const text = requests[name] ?? "";
    // First, last, and cut in two, also where the connection is already gathered.
    const cut = [text.slice(0, 20), text.slice(20)];
    for (const conversation of [[[text]], [cut], [[plain], [text], [plain]], [[plain], cut, cut]])
      expect(undated(await talk(gathering, conversation))).toBe(undated(await talk(usual, conversation)));
  });

  test("in any order, cut anywhere", async () => {
    const [gathering, usual] = [await start(isReport), await start()];
    const requestInPieces = fc
      .tuple(fc.constantFrom(...Object.values(requests)), fc.array(fc.nat(150), { maxLength: 3 }))
      .map(([text, places]) => {
        const ends = [...places.filter((place) => place < text.length).sort((a, b) => a - b), text.length];
        return ends.map((end, at) => text.slice(ends[at - 1] ?? 0, end)).filter((piece) => piece !== "");
      });
    const conversations = fc.array(requestInPieces, { minLength: 1, maxLength: 4 });
    await fc.assert(
      fc.asyncProperty(conversations, async (conversation) => {
        expect(undated(await talk(gathering, conversation))).toBe(undated(await talk(usual, conversation)));
      }),
      { numRuns: 40, seed: 1 },
    );
  });

  test("also where a client does not wait for answers", async () => {
    const [gathering, usual] = [await start(isReport), await start()];
    const conversation = [[plain + (requests["GET"] ?? "") + plain + LAST]];
    expect(undated(await talk(gathering, conversation))).toBe(undated(await talk(usual, conversation)));
  });
});

/** Says all at once and nothing more; returns what comes back. */
function sayAll(port: number, text: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = net.connect({ port, host: "127.0.0.1" });
    let answer = "";
    socket.on("data", (chunk) => (answer += chunk.toString("latin1"))).on("close", () => resolve(answer));
    socket.on("error", (error: NodeJS.ErrnoException) => {
      if (error.code !== "ECONNRESET" && error.code !== "EPIPE") reject(error);
    });
    socket.end(text, "latin1");
  });
}

/** What differs on a connection that is over anyway: whether it would have been kept. */
const unkept = (answer: string): string => undated(answer).replace(/^(Connection|Keep-Alive): .*\r\n/gm, "");

test.each(Object.keys(requests))("who has said all there is to say is answered: %s", async (name) => {
  const [gathering, usual] = [await start(isReport), await start()];
  const text = requests[name] ?? "";
  const own = unkept(await sayAll(gathering, text));
  const nodes = unkept(await sayAll(usual, text));
  // What is not plain cannot be given back any more: it is refused rather than passed over.
  const isOurs = ["plain", "kept alive", "an empty body"].includes(name) || !isReport(text);
  expect(isOurs ? [nodes] : [nodes, "HTTP/1.1 400 Bad Request\r\n\r\n"]).toContain(own);
  // Who stops in the midst of a request is told, too.
  expect(await sayAll(gathering, plain.slice(0, -1))).toBe("HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n");
});

test("a fault in one request is nobody else's", async () => {
  const faulty: RequestServer = {
    ...echoes,
    find: (path) => {
      if (path === "/report/fault") throw new Error("a fault");
      return (request) => {
        if (path === "/report/split")
          return bodyResponse(200, Buffer.from("{}"), "text/plain", { "X-Own": "1\r\nX-Other: 2" });
        if (path === "/report/late") return Promise.reject(new Error("a late fault"));
        return echo(request);
      };
    },
  };
  const server = createHttpServer({
    pipeline: faulty,
    logger,
    fastPath: (http) => batchRequests(http, { pipeline: faulty, logger, accepts: isReport }),
  });
  servers.push(server);
  const { port } = (await listen(server, "127.0.0.1", 0)) as AddressInfo;
  const faults = ["/report/fault", "/report/late", "/report/split"].map((path) => sayAll(port, post(path, "{}")));
  const served = sayAll(port, plain);
  expect(await Promise.all(faults)).toEqual(["", "", ""]);
  expect(await served).toContain("HTTP/1.1 201 Created");
});

test("many connections are served at once, again and again", async () => {
  const port = await start(isReport);
  const agent = new http.Agent({ keepAlive: true, maxSockets: 50 });
  const ask = (n: number): Promise<string> =>
    new Promise((resolve, reject) => {
      const path = `/report/${n}`;
      const request = http.request({ port, host: "127.0.0.1", method: "POST", path, agent }, (response) => {
        let text = "";
        response.on("data", (chunk: Buffer) => (text += chunk.toString()));
        response.on("end", () => resolve(text));
      });
      request.on("error", reject);
      const body = `"${n}"`;
      request.setHeader("content-length", body.length);
      request.end(body);
    });
  for (let round = 0; round < 3; round++) {
    const answers = await Promise.all(Array.from({ length: 200 }, (_, n) => ask(n)));
    answers.forEach((text, n) => expect(JSON.parse(text)).toMatchObject({ path: `/report/${n}`, body: `"${n}"` }));
  }
  agent.destroy();
});

test("a server that stops closes the connections that wait", async () => {
  const port = await start(isReport);
  const socket = net.connect({ port, host: "127.0.0.1" });
  socket.write(plain);
  await new Promise((resolve) => socket.once("data", resolve));
  const closed = new Promise((resolve) => socket.once("close", resolve));
  await Promise.all(servers.splice(0).map((server) => closeServer(server, 600_000)));
  await closed;
});

test("the limits hold for them, too", async () => {
  const limits = { connectionsPerClientMax: 1, requestsPerClient: 0, requestsPerToken: 0, bodyBytesMax: 0 };
  const port = await start(isReport, new HttpLimiter(limits, systemClock));
  const first = net.connect({ port, host: "127.0.0.1" });
  first.write(plain);
  await new Promise((resolve) => first.once("data", resolve));
  expect(await talk(port, [[plain]])).toContain("HTTP/1.1 429 ");
  first.destroy();
});
