// A real Redis, whose new image names another file than the one with its data.
import { expect, test } from "@jest/globals";

import { databaseReleases, missingForDatabases } from "../../support/containers/database-releases.js";
import { unlessMissing } from "../../support/prerequisite.js";

unlessMissing(missingForDatabases).describe("the file that a Redis loads", () => {
  const { run, inside, read, untilResponse, addImage } = databaseReleases();

  test.each([
    ["renamed", "", "--dbfilename new.rdb"],
    ["locked", "--requirepass pw", "--dbfilename new.rdb"],
    ["logged", "--appendonly yes", "--appendfilename new.aof"],
    ["unlogged", "--appendonly yes --save ''", "--appendonly no --save 60 1"],
  ])("the Redis %s (%s) keeps its data through an image with %s", async (name, settings, change) => {
    for (const [tag, more] of ["", change, "--maxclients 99"].entries())
      addImage("redis", `${name}:${tag}`, `exec redis-server --dir /data ${settings} ${more}`);
    const release = (tag, code) => run(name, `image: "${name}:${tag}", volumes: ["data:/data"]`, code);
    const login = name === "locked" ? ["--no-auth-warning", "-a", "pw"] : [];
    await release(0, 0);
    inside(name, "redis-cli", ...login, "set", "order", "7");
    inside(name, "touch", "-t", "202001010000", "/data/copy.rdb");
    expect(await release(1, 1)).toMatch(/not loaded its data.*the version before it runs/s);
    await release(2, 0);
    expect(inside(name, "redis-cli", ...login, "get", "order")).toBe("7");
  });

  /** The script reads the snapshot, so that its time of access says nothing, as on a `noatime` mount. */
  function addLockedImages(name: string, settings: string, before = "") {
    for (const [tag, more] of ["", "--dbfilename new.rdb", "--maxclients 99"].entries()) {
      const server = `exec redis-server --dir /data --requirepass pw ${settings} ${more}`;
      addImage("redis", `${name}:${tag}`, `cat /data/*.rdb >/dev/null || true; ${before} ${server}`);
    }
    return {
      keys: (tag, more = "") => `image: "${name}:${tag}", volumes: ["data:/data"]${more}`,
      client: (...words) => inside(name, "redis-cli", "--no-auth-warning", "-a", "pw", ...words),
    };
  }

  test.each([
    ["output", "", "", ""],
    ["variable", "--loglevel warning", "", ", environment: [REDIS_PASSWORD=pw]"],
    ["second", "", "mkdir -p /data/b; redis-server --port 7000 --dir /data/b & sleep 5;", ""],
  ])("a Redis with a password keeps its small snapshot: %s", async (name, settings, before, more) => {
    const { keys, client } = addLockedImages(name, settings, before);
    await run(name, keys(0, `${more}, healthcheck: { test: "netstat -ltn | grep :6379" }`), 0);
    client("set", "order", "7");
    expect(await run(name, keys(1, more), 1)).toContain("not loaded its data, which is in dump.rdb");
    await run(name, keys(2, more), 0);
    expect(client("get", "order")).toBe("7");
  });

  test("a release waits for a Redis that shows nothing, and the next one still knows its snapshot", async () => {
    const { keys, client } = addLockedImages("silent", "--loglevel warning");
    await run("silent", keys(0), 0);
    client("set", "order", "7");
    await run("silent", keys(1), 0, "-detach");
    await untilResponse("job/silent/allocations", /does not show whether it has loaded its snapshot/);
    // A server that is busy for longer than the release monitors it has not shown anything either.
    const now = "tonumber(redis.call('time')[1])";
    client("eval", `local last = ${now} + 5; while ${now} < last do end`, "0");
    expect(await read("job/silent/deployment")).toMatch(/"Status": ?"running"/);
    client("save");
    const login = ", environment: [REDISCLI_AUTH=pw]";
    expect(await run("silent", keys(1, login), 1)).toContain("which is in dump.rdb");
    await run("silent", keys(2, ", command: redis-server --dir /data --loglevel warning --requirepass pw"), 0);
    expect(client("get", "order")).toBe("7");
  });

  test("the flag ends the wait for a sound Redis that shows nothing", async () => {
    const { keys, client } = addLockedImages("held", "--loglevel warning");
    await run("held", keys(0), 0);
    client("set", "order", "7");
    expect(await run("held", keys(2), 1)).toContain("does not show whether it has loaded its snapshot");
    await untilResponse("problems", /held has a database that may run without its data/);
    await run("held", keys(2), 0, "-allow unused-volume");
    expect(await read("problems")).not.toContain("held has a database");
    expect(client("get", "order")).toBe("7");
  });

  test("a release waits for a Redis that is slow to say which file it has loaded", async () => {
    const slowClient = "mkdir -p /slow; printf '#!/bin/sh\\nsleep 9' >/slow/redis-cli; chmod +x /slow/redis-cli";
    for (const tag of [0, 1])
      addImage(
        "redis",
        `slow:${tag}`,
        `${slowClient}; exec redis-server --dir /data --dbfilename ${tag}.rdb`,
        "ENV PATH=/slow:/usr/local/bin:/usr/bin:/bin",
      );
    await run("slow", 'image: "slow:0", volumes: ["data:/data"]', 0);
    expect(await run("slow", 'image: "slow:1", volumes: ["data:/data"]', 1)).toContain("which is in 0.rdb");
  });

  test.each([
    ["apart", "/data/b", "new.rdb", ""],
    ["late", "/data/b", "new.rdb", ""],
    ["together", "/data", "new.rdb", ""],
    ["mixed", "/data", "dump.rdb", ""],
    ["cached", "/data", "new.rdb", "--save ''"],
  ])("two servers in one container return to their image and data: %s", async (name, directory, file, first) => {
    for (const [tag, more] of ["", `--dbfilename ${file}`, "--maxclients 99"].entries()) {
      const second = `redis-server --port 7000 --dir ${directory} --dbfilename two.rdb ${more}`;
      // This one is still reading its configuration when the other is stopped.
      const main = `redis-server --dir /data ${name === "late" && tag === 1 ? "--include /pipe" : first}`;
      addImage("redis", `${name}:${tag}`, `mkdir -p /data/b; mkfifo /pipe; ${second} & exec ${main}`);
    }
    const release = (tag, code) => run(name, `image: "${name}:${tag}", volumes: ["data:/data"]`, code);
    const both = (...words) => ["6379", "7000"].map((port) => inside(name, "redis-cli", "-p", port, ...words));
    await release(0, 0);
    both("set", "order", "7");
    inside(name, "redis-cli", "-p", "7000", "save");
    const kept = [first ? "" : "7", "7"];
    await release(2, 0);
    expect(both("get", "order")).toEqual(kept);
    expect(await release(1, 1)).toMatch(/not loaded its data.*the version before it runs/s);
    expect(both("get", "order")).toEqual(kept);
  });
});
