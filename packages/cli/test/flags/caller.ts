import { once } from "node:events";
import { createServer, type IncomingMessage, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";

import { expect, jest } from "@jest/globals";
import type { Cluster } from "@steppe/testing";

import { until } from "../../../../test/support/until.js";
import { CONNECTION_FLAGS } from "../../src/command.js";
import { Connection } from "../../src/connection.js";
import { Flags } from "../../src/flags.js";
import { byName } from "../../src/table.js";
import { call, type Shown, wordsOf } from "../transcript.js";

export interface Stage {
  readonly steppe: Caller;
  readonly cluster: Cluster;
  /** Where objects are made, if not in `default`. */
  readonly namespace?: string;
}

export const UUID = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/;
export const FULL_ID_IN_QUOTES = new RegExp(`Monitoring \\w+ "${UUID.source}"`);

/** Calls commands in this process, and records which flags they have been given and have read. */
export class Caller {
  /** `job run -detach`, and `-token` for a general flag. */
  readonly used = new Set<string>();
  /** The requests of the last call, one `METHOD URL BODY` per line. */
  requests = "";
  #responses: IncomingMessage[] = [];

  async run(line: string, written?: { out: string; err: string }): Promise<Shown> {
    const words = wordsOf(line);
    const spies = [jest.spyOn(Flags.prototype, "add"), this.#spyOnRequests()] as const;
    const readers = (["has", "text", "list"] as const).map((method) => jest.spyOn(Flags.prototype, method));
    try {
      const shown = await call(words, 0, written);
      const given = spies[0].mock.calls.map(([name]) => name);
      const read = readers.flatMap((spy) => spy.mock.calls.map(([name]) => name));
      // `add` itself reads the flag once.
      const count = (names: string[], name: string): number => names.filter((one) => one === name).length;
      for (const name of given) this.#record(words, name, count(read, name) > count(given, name));
      return shown;
    } finally {
      for (const spy of [...spies, ...readers]) spy.mockRestore();
    }
  }

  /** The output of a call that must succeed. */
  async ok(line: string, code = 0): Promise<string> {
    const shown = await this.run(line);
    if (shown.code !== code) throw new Error(`steppe ${line}: exit code ${shown.code}\n${shown.out}${shown.err}`);
    return shown.out.trim();
  }

  async json(line: string) {
    return JSON.parse(await this.ok(`${line} -json`));
  }

  /** The call must fail with this message. */
  async fails(line: string, message: string | RegExp): Promise<void> {
    const { code, out, err } = await this.run(line);
    expect({ line, failed: code !== 0, text: out + err }).toEqual({ line, failed: true, text: matching(message) });
  }

  /** The call must succeed, and print this. */
  async shows(line: string, text: string | RegExp): Promise<void> {
    expect({ line, out: await this.ok(line) }).toEqual({ line, out: matching(text) });
  }

  /** The call must succeed, and send a request that contains this. */
  async sends(line: string, text: string | RegExp): Promise<void> {
    await this.ok(line);
    expect({ line, requests: this.requests }).toEqual({ line, requests: matching(text) });
  }

  /** The flags must add this text to the output of a command that changes nothing. */
  async adds(line: string, flags: string, text: string | RegExp): Promise<void> {
    expect({ line, out: await this.ok(line) }).not.toEqual({ line, out: matching(text) });
    await this.shows(`${line} ${flags}`, text);
  }

  /** The flags must remove this text from the output. */
  async removes(line: string, flags: string, text: string | RegExp): Promise<void> {
    await this.shows(line, text);
    expect({ line, out: await this.ok(`${line} ${flags}`) }).not.toEqual({ line, out: matching(text) });
  }

  /** The flags must not change the output. */
  async ignores(line: string, flags: string): Promise<void> {
    expect({ line, out: await this.ok(`${line} ${flags}`) }).toEqual({ line, out: await this.ok(line) });
  }

  /** `-t` must print the value at this path, such as `0.Name`, and `-json` must have it there. */
  async formats(line: string, path: string, value: unknown): Promise<void> {
    expect(await this.json(line)).toHaveProperty(path.split("."), value);
    await this.template(line, path, value);
  }

  async template(line: string, path: string, value: unknown): Promise<void> {
    const keys = path.split(".").map((key) => (/^\d+$/.test(key) ? key : `"${key}"`));
    const out = await this.ok(`${line} -t '{{index . ${keys.join(" ")}}}'`);
    expect({ line, out }).toEqual({ line, out: String(value) });
  }

  /** The first two pages of one row must be the first two rows of the list. */
  async pages(line: string): Promise<void> {
    const ids = (rows: Record<string, unknown>[]): unknown[] =>
      rows.map((row) => row.ID ?? row.AccessorID ?? row.Name ?? row.Path);
    const all = ids(await this.json(line));
    const first = await this.run(`${line} -json -per-page=1`);
    const token = /-page-token ('.*')/.exec(first.err)?.[1];
    expect({ line, rows: ids(JSON.parse(first.out)), token }).toEqual({
      line,
      rows: [all[0]],
      token: expect.any(String),
    });
    expect(ids(await this.json(`${line} -per-page=1 -page-token ${token}`))).toEqual([all[1]]);
  }

  /** Runs a command that never ends until it has printed the text, and repeats `cause` meanwhile. */
  async follows(line: string, text: RegExp, cause?: () => Promise<unknown>): Promise<Shown> {
    const written = { out: "", err: "" };
    let ended = false;
    const running = this.run(line, written).finally(() => (ended = true));
    try {
      await until(async () => {
        await cause?.();
        return ended || text.test(written.out + written.err);
      }, `${text} of ${line}`).catch(() => undefined);
      expect({ line, ended, text: written.out + written.err }).toEqual({ line, ended: false, text: matching(text) });
      return { code: 0, ...written };
    } finally {
      for (const response of this.#responses) response.destroy();
      await running;
    }
  }

  /** Calls a command as if on a terminal, where it would prompt unless a flag says otherwise. */
  async onTerminal(line: string): Promise<string> {
    const streams = [process.stdin, process.stdout];
    const before = streams.map(({ isTTY }) => isTTY);
    for (const stream of streams) stream.isTTY = true;
    try {
      return await this.ok(line);
    } finally {
      streams.forEach((stream, index) => (stream.isTTY = before[index]));
    }
  }

  /** A flag counts if the command has read it. A flag that is documented to have no effect need only be accepted. */
  #record(words: readonly string[], name: string, isRead: boolean): void {
    const command = [4, 3, 2, 1].map((count) => byName.get(words.slice(0, count).join(" "))).find(Boolean)!;
    const own = command.flags?.[name];
    if (isRead || (own ?? CONNECTION_FLAGS[name]).help.startsWith("accepted for compatibility"))
      this.used.add(own === undefined ? `-${name}` : `${command.name} -${name}`);
  }

  #spyOnRequests() {
    this.requests = "";
    this.#responses = [];
    const { open } = Connection.prototype;
    const record = (line: string): string => (this.requests += `${line}\n`);
    const responses = this.#responses;
    return jest.spyOn(Connection.prototype, "open").mockImplementation(async function (this: Connection, ...request) {
      const [method, path, { query = {}, body } = {}] = request;
      record(`${method} ${this.url(path, query)} ${JSON.stringify(body) ?? ""}`);
      const response = await open.apply(this, request);
      responses.push(response);
      return response;
    });
  }
}

const matching = (text: string | RegExp) =>
  typeof text === "string" ? expect.stringContaining(text) : expect.stringMatching(text);

/** Runs the steps with an HTTP server that stands in for another program. It records `METHOD URL HEADERS BODY`. */
export async function withServer(
  respond: RequestListener,
  steps: (address: string, received: string[]) => Promise<void>,
): Promise<void> {
  const received: string[] = [];
  const server = createServer((request, response) => {
    let body = "";
    request.on("data", (chunk) => (body += chunk));
    request.on("end", () => {
      received.push(`${request.method} ${request.url} ${JSON.stringify(request.headers)} ${body}`);
      respond(request, response.setHeader("content-type", "application/json"));
    });
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  try {
    await steps(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, received);
  } finally {
    server.close();
    server.closeAllConnections();
  }
}

/** Waits until exactly this many allocations of the job should run, and do. */
export async function running({ cluster, namespace }: Stage, job: string, count: number) {
  return until(async () => {
    const all = await cluster.allocations(job, namespace);
    return all.length === count && all.every(({ ClientStatus }) => ClientStatus === "running") && all;
  }, `${count} allocations of ${job}`);
}
