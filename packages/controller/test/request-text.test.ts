import http from "node:http";
import net, { type AddressInfo } from "node:net";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import fc from "fast-check";

import { parsePlainRequest } from "../src/report-server/request-text.js";

interface Read {
  readonly method: string;
  readonly path: string;
  readonly headers: Readonly<Record<string, unknown>>;
  readonly body: string;
}

/** Whatever Node's own server makes of what it is sent, one connection after the other. */
let seen: Read[] = [];
const server = http.createServer((request, response) => {
  const chunks: Buffer[] = [];
  request.on("data", (chunk: Buffer) => chunks.push(chunk));
  request.on("end", () => {
    const { method = "", url: path = "", headers } = request;
    seen.push({ method, path, headers: { ...headers }, body: Buffer.concat(chunks).toString("latin1") });
    response.end();
  });
});

beforeAll(() => new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve)));
afterAll(() => new Promise((resolve) => server.close(resolve)));

/** The same texts everywhere; more and others are tried by hand. */
const RUNS = Number(process.env["STEPPE_HTTP_RUNS"] ?? 3000);
const SEED = Number(process.env["STEPPE_HTTP_SEED"] ?? 1);

const LAST = "GET /last HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n";

/** What Node reads of it, and of a request that follows: wherever the two disagree about its end, that one is read as another. */
async function readByNode(text: string): Promise<readonly Read[]> {
  seen = [];
  const socket = net.connect({ port: (server.address() as AddressInfo).port, host: "127.0.0.1" });
  socket.on("error", () => undefined).resume();
  socket.end(text + LAST, "latin1");
  await new Promise((resolve) => socket.once("close", resolve));
  return seen;
}

const body = fc.constantFrom("", "{}", '{"a":1}', "GET / HTTP/1.1\r\nHost: x\r\n\r\n", "0\r\n\r\n", "\0\xff");
const name = fc.constantFrom(
  ...["Host", "host", "X-A", "Content-Type", "Content-Length", "content-length", "Transfer-Encoding", "Connection"],
  ...["Proxy-Connection", "Expect", "Upgrade", "Trailer", "TE", "Keep-Alive", "Authorization", "Cookie", "__proto__"],
  ...["X-A ", " X-A", "X A", "X\tA", "X:A", "", "X-\xe9", "X-\0", "(X)"],
);
const value = fc.constantFrom(
  ...["h", "", " ", "1", "2", "02", "+2", "-2", "0x2", "2, 2", "2 2", "2;q=1", "99999999999", "chunked", "identity"],
  ...["gzip, chunked", "close", "keep-alive", "Keep-Alive ", "upgrade", "100-continue", "a\r\n b", "a\n b", "a\rb"],
  ...["a\0", "a\x7f", "a\xff", "a\x0b", "\ta\t", "a: b", "a".repeat(9000)],
);
const lineEnd = fc.constantFrom("\r\n", "\r\n", "\r\n", "\r\n", "\r\n", "\n", "\r", "\r\n\r\n", "\r\r\n");
const line = fc.constantFrom(
  ...["POST /host/1/updatestatus HTTP/1.1", "PUT /x HTTP/1.1", "POST /%zz/.././/x HTTP/1.1", "POST /x?a=1 HTTP/1.1"],
  ...["POST /x HTTP/1.0", "POST /x HTTP/1.2", "POST /x http/1.1", "POST  /x HTTP/1.1", "POST /x  HTTP/1.1"],
  ...["POST http://h/x HTTP/1.1", "POST * HTTP/1.1", "post /x HTTP/1.1", "POST /a#b HTTP/1.1", "POST /\xe9 HTTP/1.1"],
  ...["POST /a\\b HTTP/1.1", "POST /\t HTTP/1.1", " POST /x HTTP/1.1", "\r\nPOST /x HTTP/1.1", "POST /x HTTP/1.1 "],
);

/** A request that is mostly right, with some of what those send who want two servers to read two things. */
const hostile = fc
  .record({
    first: fc.oneof({ weight: 3, arbitrary: fc.constant("POST /host/1/updatestatus HTTP/1.1") }, line),
    extra: fc.array(fc.tuple(name, fc.constantFrom(": ", ":", ":\t", " : ", ""), value, lineEnd), { maxLength: 3 }),
    own: fc.boolean(),
    length: fc.constantFrom(0, 0, 0, 0, 1, -1, 5),
    body,
  })
  .map(({ first, extra, own, length, body: text }) => {
    const fields = extra.map((parts) => parts.join(""));
    const known = own ? `Host: h\r\nContent-Length: ${Math.max(0, text.length + length)}\r\n` : "Host: h\r\n";
    return `${first}\r\n${known}${fields.join("")}\r\n${text}`;
  });

/** A right request in which some bytes are others. */
const PLAIN = 'POST /host/1/updatestatus HTTP/1.1\r\nHost: h\r\nX-A: b c\r\nContent-Length: 7\r\n\r\n{"a":1}';
const byte = fc.constantFrom(..."\r\n\t \0:,;%/?#\"'0179aAzZ\x7f\x80\xff\x0b\x0c", "\r\n", "\r\n ", "");
const mutated = fc
  .array(fc.tuple(fc.nat(PLAIN.length), fc.nat(2), byte), { minLength: 1, maxLength: 3 })
  .map((edits) =>
    edits.reduce((text, [at, removed, put]) => text.slice(0, at) + put + text.slice(at + removed), PLAIN),
  );

test("what is read here, Node reads in the same way, to its last byte", async () => {
  let read = 0;
  await fc.assert(
    fc.asyncProperty(fc.oneof(hostile, mutated), async (text) => {
      const own = parsePlainRequest(Buffer.from(text, "latin1"), "");
      if (own === undefined || own === "incomplete") return;
      read++;
      const { method, path } = own;
      const { connection: _, ...headers } = own.headers();
      const [first, ...rest] = await readByNode(text);
      const { connection, ...others } = first?.headers ?? {};
      expect({ ...first, headers: others }).toEqual({ method, path, headers, body: own.body.toString("latin1") });
      expect([undefined, "keep-alive"]).toContain((connection as string | undefined)?.toLowerCase());
      expect(rest.map((request) => request.path)).toEqual(["/last"]);
    }),
    { numRuns: RUNS, seed: SEED },
  );
  // Else nothing has been compared.
  expect(read).toBeGreaterThan(100);
});
