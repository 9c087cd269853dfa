import { getEventListeners } from "node:events";
import { mkdir, readFile, stat, symlink, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { afterEach, describe, expect, test } from "@jest/globals";
import { readJsonResponse } from "@steppe/api";
import { type Clock, Mutex, systemClock, yieldToEventLoop } from "@steppe/shared";
import type { Template } from "@steppe/structs";
import { parseTemplate } from "@steppe/template";

import type { ServerPool } from "../src/servers/server-pool.js";
import type { NodeContext } from "../src/hooks/node-context.js";
import { templatesHook } from "../src/hooks/templates/hook.js";
import { describeMissing, render, type RenderSources } from "../src/hooks/templates/render.js";
import { ManualClock } from "../../shared/test/manual-clock.js";
import { until } from "../../../test/support/until.js";
import { preparedTask, removeTemporaryDirectories } from "./fixtures.js";
import { setUpTask } from "./task-setup.js";

const base = {
  ...{ SourcePath: "", DestPath: "local/out", EmbeddedTmpl: "", ChangeMode: "noop", ChangeSignal: "", Splay: 0 },
  ...{ ChangeScript: null, Perms: "0640", Uid: null, Gid: null, LeftDelim: "{{", RightDelim: "}}", Envvars: false },
  ...{ VaultGrace: 0, Wait: null, Once: false, ErrMissingKey: false },
} as Template;

async function prepare(...templates: Partial<Template>[]) {
  return await prepareWith({}, ...templates);
}

async function prepareWith(parts: Partial<NodeContext>, ...templates: Partial<Template>[]) {
  const Templates = templates.map((template) => ({ ...base, ...template }));
  const { setup, directories, task } = await setUpTask([templatesHook], { Templates, Env: { WHO: "me" } }, parts);
  const made = {
    get variables() {
      const own = setup.environmentBefore({ name: "none" }).variables;
      return Object.fromEntries(Object.entries(setup.environment.variables).filter(([name]) => !(name in own)));
    },
    stop: () => void setup.stop("detached"),
  };
  return { made, setup, task, directories, renderAll: () => setup.prepare() };
}

afterEach(removeTemporaryDirectories);

describe("a task's templates", () => {
  test("become files with their permissions, wherever the task may see them, and variables", async () => {
    const { made, directories, renderAll } = await prepare(
      { EmbeddedTmpl: 'I am {{ env "WHO" }}' },
      { EmbeddedTmpl: "shared", DestPath: "/alloc/data/shared" },
      { EmbeddedTmpl: 'A={{ env "WHO" }}\n# none\nB="x\\ny"\n', DestPath: "secrets/env", Envvars: true },
    );
    await renderAll();
    const file = path.join(directories.local, "out");
    expect(await readFile(file, "utf8")).toBe("I am me");
    expect((await stat(file)).mode & 0o777).toBe(0o640);
    expect(await readFile(path.join(directories.shared, "data/shared"), "utf8")).toBe("shared");
    expect(made.variables).toEqual({ A: "me", B: "x\ny" });
    made.stop();
  });

  test("read variables from a file as Windows saves it; what is no text there is refused", async () => {
    const { made, directories, renderAll } = await prepare({ SourcePath: "local/app.env", Envvars: true });
    const source = path.join(directories.local, "app.env");
    await writeFile(source, '\uFEFFA=é\r\nB={{ env "WHO" }}\r\n', "utf16le");
    await renderAll();
    expect(made.variables).toEqual({ A: "é", B: "me" });
    made.stop();
    const broken = await prepare({ SourcePath: "local/app.env", Envvars: true });
    await writeFile(path.join(broken.directories.local, "app.env"), "A=é", "latin1");
    await expect(broken.renderAll()).rejects.toThrow("local/app.env:1,3: this byte is not UTF-8: 0xE9");
    broken.made.stop();
  });

  test("carry any bytes, from whatever they read them", async () => {
    const { made, directories, renderAll } = await prepare({
      EmbeddedTmpl: '{{ file "local/key" }}{{ base64Decode "yv4AgP8x" }}',
    });
    const bytes = Buffer.from("cafe0080ff31", "hex");
    await writeFile(path.join(directories.local, "key"), bytes);
    await renderAll();
    expect((await readFile(path.join(directories.local, "out"))).toString("hex")).toBe("cafe0080ff31".repeat(2));
    made.stop();
  });

  test("call no function that the node denies", async () => {
    const config = { template: { function_denylist: ["env", "sprig_*"] } };
    for (const source of ['{{ env "WHO" }}', '{{ sprig_upper "a" }}']) {
      const { renderAll } = await prepareWith({ config }, { EmbeddedTmpl: source });
      await expect(renderAll()).rejects.toThrow("this node does not allow the function");
    }
  });

  test("read their source from the task's directory, with delimiters of its own", async () => {
    const source = { SourcePath: "local/source.tpl", LeftDelim: "[[", RightDelim: "]]" };
    const { made, directories, renderAll } = await prepare(source);
    await writeFile(path.join(directories.local, "source.tpl"), '[[ file "local/more" ]]{{');
    await writeFile(path.join(directories.local, "more"), "more");
    await renderAll();
    expect(await readFile(path.join(directories.local, "out"), "utf8")).toBe("more{{");
    made.stop();
  });

  test("do not leave the allocation's directory, by their paths or by links of the task's", async () => {
    for (const path_ of ["../../out", "/alloc/../../out"]) {
      const { renderAll } = await prepare({ EmbeddedTmpl: "x", DestPath: path_ });
      await expect(renderAll()).rejects.toMatchObject({ code: "escapesDirectory" });
    }
    const { directories, renderAll } = await prepare({ EmbeddedTmpl: "x", DestPath: "local/link/out" });
    const elsewhere = (await preparedTask()).directories.local;
    await mkdir(directories.local, { recursive: true });
    await symlink(elsewhere, path.join(directories.local, "link"));
    await expect(renderAll()).rejects.toMatchObject({ code: "escapesDirectory" });
    expect(await stat(path.join(elsewhere, "out")).catch(() => undefined)).toBeUndefined();
  });

  test("read no file that a link of the task's leads to elsewhere", async () => {
    const reading = await prepare({ EmbeddedTmpl: '{{ file "local/link" }}' });
    await symlink("/etc/passwd", path.join(reading.directories.local, "link"));
    await expect(reading.renderAll()).rejects.toThrow("escapes the allocation directory");
    const source = await prepare({ SourcePath: "local/link" });
    await symlink("/etc/passwd", path.join(source.directories.local, "link"));
    await expect(source.renderAll()).rejects.toMatchObject({ code: "escapesDirectory" });
  });

  test("wait for what they need without piling up listeners", async () => {
    let rounds = 0;
    const after: Clock["after"] = (_delayMs, fn) => {
      rounds++;
      return systemClock.after(0, fn);
    };
    const pool = { request: () => new Promise(() => undefined) } as unknown as ServerPool;
    const template = { EmbeddedTmpl: '{{ with nomadVar "a" }}{{ .b }}{{ end }}' };
    const { setup, made, renderAll } = await prepareWith({ clock: { ...systemClock, after }, pool }, template);
    const rendered = renderAll();
    await until(() => rounds >= 20, "twenty looks");
    // One belongs to the start, and one to the pause before the next attempt.
    const listeners = getEventListeners(setup.signal, "abort").length;
    setup.abort();
    expect(listeners).toBeLessThanOrEqual(2);
    await expect(rendered).rejects.toThrow("aborted");
    made.stop();
  });

  test("are rendered when changes pause for wait.min, or after wait.max", async () => {
    const clock = new ManualClock();
    const queries: ((value: unknown) => void)[] = [];
    const pool = { request: () => new Promise((resolve) => queries.push(resolve)) } as unknown as ServerPool;
    let index = 0;
    const change = async () => {
      const respond = await until(() => queries.shift(), "a query");
      respond({ data: { Items: { b: String(++index) } }, index });
      await yieldToEventLoop();
    };
    const template = { EmbeddedTmpl: '{{ with nomadVar "a" }}{{ .b }}{{ end }}', Wait: { Min: 7e9, Max: 12e9 } };
    const { made, task, directories, renderAll } = await prepareWith({ clock, pool }, template);
    await Promise.all([renderAll(), change()]);
    task.running = true;
    const content = () => readFile(path.join(directories.local, "out"), "utf8");
    const expectWrittenAfter = async (delayMs: number) => {
      const before = await content();
      await clock.pass(delayMs - 1);
      await task.idle();
      expect(await content()).toBe(before);
      await clock.pass(1);
      await until(async () => (await content()) === String(index), "the new content");
    };
    await clock.pass(1000);
    await change();
    await clock.pass(1000);
    await change();
    await expectWrittenAfter(7000);
    await change();
    await clock.pass(6000);
    await change();
    await expectWrittenAfter(6000);
    made.stop();
  });

  test("what is wrong with one is told with its line", async () => {
    const { renderAll } = await prepare({ EmbeddedTmpl: "\n{{ nope }}" });
    await expect(renderAll()).rejects.toThrow('template: line 2: function "nope" not defined');
  });
});

describe("a task's queries", () => {
  const wide = (count: number) => ({
    EmbeddedTmpl: `{{ range loop ${count} }}{{ nomadVarExists (print .) }} {{ end }}`,
  });

  /** Servers that respond to one read in each event-loop iteration, and never to a blocking query. */
  function quietServers(readMs = 0) {
    const clock = new ManualClock();
    const servers = { watches: 0, data: null as unknown };
    const reads = new Mutex();
    const request = async ({ path }: { path: string }) => {
      if (!path.includes("index=0")) return await new Promise(() => servers.watches++);
      await reads.run(yieldToEventLoop);
      clock.advance(readMs);
      return { data: servers.data, index: 1 };
    };
    return { servers, pool: { request } as unknown as ServerPool, clock };
  }

  test("cost a start two passes, however long their responses take", async () => {
    const { pool, clock } = quietServers(10);
    let passes = 0;
    const sockaddr = () => String(++passes);
    const template = { EmbeddedTmpl: `{{ sockaddr "" }}${wide(50).EmbeddedTmpl}` };
    const { made, renderAll } = await prepareWith({ clock, pool, sockaddr }, template);
    await renderAll();
    made.stop();
    expect(passes).toBe(2);
  });

  test("are polled beyond 1,000, with one event", async () => {
    const { servers, pool, clock } = quietServers();
    const { made, task, directories, renderAll } = await prepareWith({ clock, pool }, wide(1003));
    await renderAll();
    task.running = true;
    servers.data = {};
    clock.advance(100);
    await clock.pass(0);
    expect(servers.watches).toBe(1000);
    await until(async () => {
      await clock.pass(6000);
      return (await readFile(path.join(directories.local, "out"), "utf8")).endsWith("false true true true ");
    }, "the polled changes");
    expect(task.events).toEqual([expect.stringContaining("(at most 1000) are polled. Read many keys with one ls")]);
    made.stop();
  });

  test("keep their values when they are denied, with one event each time", async () => {
    const clock = new ManualClock();
    let status = 200;
    const request = async (query) =>
      readJsonResponse(query, status, { "x-nomad-index": "1" }, status === 200 ? "{}" : "Permission denied");
    const pool = { request } as unknown as ServerPool;
    const { made, task, directories, renderAll } = await prepareWith({ clock, pool }, wide(2));
    await renderAll();
    task.running = true;
    for (status of [403, 200, 500, 200, 403]) await clock.pass(status === 200 ? 11_000 : 30_000);
    made.stop();
    const event = expect.stringMatching(/^Denied, so the task keeps .*: nomad.var.block.*403 \(Permission denied/);
    expect(task.events).toEqual([event, event]);
    expect(await readFile(path.join(directories.local, "out"), "utf8")).toBe("true true ");
  });

  test("are named in an event up to 20, with errors first", () => {
    const missing = Array.from({ length: 100 }, (_, i) => ({ path: "", label: `k${i}`, failure: i < 99 ? "" : "403" }));
    expect(describeMissing(missing)).toMatch(/^k99 \(403\); k0, .*, k18; and 80 more$/);
  });

  test("fail the template beyond 20,000", () => {
    const queries = { read: () => ({ known: false }), failureOf: () => "" };
    const renderAfterOthers = (count: number) => {
      const used = new Set(Array.from({ length: 19_998 }, (_, i) => String(i)));
      const sources = { queries, used, env: {}, settings: { denied: [] } } as unknown as RenderSources;
      return render(base, parseTemplate(wide(count).EmbeddedTmpl, { left: "", right: "" }), sources);
    };
    expect(renderAfterOthers(2).missing).toHaveLength(2);
    expect(() => renderAfterOthers(3)).toThrow("a task can make 20000 queries: read many keys with one ls or tree");
  });
});
