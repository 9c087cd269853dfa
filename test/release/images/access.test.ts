// Tags: never-repeat
// Several namespaces on one real engine. Each start has a new driver, as after a restart of the agent.
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gzipSync } from "node:zlib";

import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";

import { imagesOfServers } from "../../../packages/client/src/servers/images.js";
import { createDockerDriver } from "../../../packages/drivers/src/docker/index.js";
import { createPodmanDriver } from "../../../packages/drivers/src/podman/index.js";
import { preparedTask, quietLogger, random } from "../../../packages/drivers/test/fixtures.js";
import { Engines, missingForEngines } from "../../support/containers/engines.js";
import { archiveOf, digestOf, imageOf } from "../../support/images/archives.js";
import { missingRegistry, startRealRegistry } from "../../support/images/real-registry.js";
import { unlessMissing } from "../../support/prerequisite.js";

const OCI = "application/vnd.oci.image.";
const SHARED = "shares content with a private image";

function layerWith(name: string, content: Buffer | string): Buffer {
  const directory = mkdtempSync(join(tmpdir(), "layer-"));
  writeFileSync(join(directory, name), content, { mode: 0o755 });
  return execFileSync("tar", ["-C", directory, "-c", name], { maxBuffer: 2 ** 26 });
}

function runnable(layers: Buffer[], author = "") {
  const { architecture, rootfs } = JSON.parse(imageOf(...layers).config.toString());
  const fields = { architecture, os: "linux", author, config: {}, rootfs: { type: "layers", ...rootfs } };
  const config = Buffer.from(JSON.stringify(fields));
  return { config, layers, id: digestOf(config) };
}
type Image = ReturnType<typeof runnable>;

/** With tokens, indexes and redirects, as public registries have them. Only the user NAME can read `NAME/...`. */
class Registry {
  readonly #files = new Map<string, { bytes: Buffer; mediaType: string }>();
  requests = 0;
  readonly server = createServer(({ url = "", headers: { authorization = "" } }, response) => {
    this.requests++;
    if (url.startsWith("/token"))
      return response.end(JSON.stringify({ token: atob(authorization.slice(6)).split(":")[0] || "nobody" }));
    const [, place, owner] = url.split("/");
    if (place === "v2" && !(authorization && ["public", authorization.slice(7)].includes(owner)))
      return response
        .writeHead(401, { "WWW-Authenticate": `Bearer realm="http://${this.host}/token",service="test"` })
        .end("unauthorized");
    if (place === "v2" && url.includes("/blobs/")) return response.writeHead(307, { Location: `/storage${url}` }).end();
    const { bytes, mediaType } = this.#files.get(decodeURIComponent(url.replace("/storage", ""))) ?? {};
    if (!bytes) return response.writeHead(404).end();
    const headers = { "Content-Type": mediaType, "Content-Length": bytes.length };
    return response.writeHead(200, { ...headers, "Docker-Content-Digest": digestOf(bytes) }).end(bytes);
  });

  get host(): string {
    return `127.0.0.1:${this.server.address().port}`;
  }

  /** In place of the layer `lacking` it serves other bytes. */
  add(repository: string, { config, layers }: Image, lacking?: Buffer) {
    const put = (kind: string, type: string, bytes: Buffer, name = digestOf(bytes)) => {
      const isLacking = lacking && bytes.equals(gzipSync(lacking));
      this.#files.set(`/v2/${repository}/${kind}/${name}`, {
        bytes: isLacking ? Buffer.alloc(bytes.length) : bytes,
        mediaType: OCI + type,
      });
      return { mediaType: OCI + type, digest: digestOf(bytes), size: bytes.length };
    };
    const list = (type: string, fields: object, tag?: string) =>
      put("manifests", type, Buffer.from(JSON.stringify({ schemaVersion: 2, mediaType: OCI + type, ...fields })), tag);
    const manifest = list("manifest.v1+json", {
      config: put("blobs", "config.v1+json", config),
      layers: layers.map((layer) => put("blobs", "layer.v1.tar+gzip", gzipSync(layer))),
    });
    const { os, architecture } = JSON.parse(config.toString());
    const [{ digest }] = ["1", undefined].map((tag) =>
      list("index.v1+json", { manifests: [{ ...manifest, platform: { os, architecture } }] }, tag),
    );
    return { tag: `${this.host}/${repository}:1`, digest: `${this.host}/${repository}@${digest}` };
  }
}

unlessMissing(missingForEngines || missingRegistry).describe("the images of a namespace", () => {
  const [engines, registry] = [new Engines(), new Registry()];
  let base: Buffer;
  let stored: Buffer[];
  let real: Awaited<ReturnType<typeof startRealRegistry>>;
  /** Those that the agent sends itself. */
  let proofRequests = 0;
  const ofAgent = imagesOfServers(undefined, "", { isUpgraded: false, startedTasks: () => [], onlyTenant: () => "" });
  const imageSource = {
    ...ofAgent,
    sendToRegistry: (url, request) => (proofRequests++, ofAgent.sendToRegistry(url, request)),
    blobs: async () => stored.map((bytes) => ({ Digest: digestOf(bytes), Bytes: bytes.length })),
    read: async (_image, { Digest }) => stored.filter((bytes) => digestOf(bytes) === Digest),
  };

  beforeAll(async () => {
    real = await startRealRegistry();
    await engines.start();
    await once(registry.server.listen(0, "127.0.0.1"), "listening");
    base = layerWith("cat", readFileSync("/bin/busybox"));
  });

  afterAll(async () => {
    await real?.stop();
    await engines.stop();
    registry.server.close().closeAllConnections();
  });

  describe.each(["docker", "podman"] as const)("on %s", (engine) => {
    const stateDirectory = mkdtempSync(join(tmpdir(), "state-"));
    const withCode = (text: string): Image => runnable([base, layerWith("code", text)]);

    /** Resolves with the image's code, or with the error. An object is loaded from an archive. */
    async function run(namespace: string, image: string | Image, login?: string, more = {}): Promise<string> {
      const [create, socket, extra, archive] =
        engine === "docker"
          ? [createDockerDriver, "endpoint", {}, { image: image.id, load: "a.tar" }]
          : [
              createPodmanDriver,
              "socket_path",
              { auth: [{ tls_verify: false }] },
              { image: "docker-archive:local/a.tar" },
            ];
      const config = { plugin: { [engine]: { config: { [socket]: engines.endpoint(engine) } } } };
      const driver = create({
        enabled: true,
        owner: "test",
        clock: systemClock,
        logger: quietLogger,
        config,
        stateDirectory,
        imageSource,
      });
      const task = await preparedTask({
        namespace,
        allocationId: random.uuid(),
        registryLogin: async () => login && { Username: login, Password: "secret" },
        config: {
          ...(image.id ? archive : { image }),
          ...(String(image).startsWith(real.host) ? {} : extra),
          ...more,
          command: "/cat",
          args: ["/code"],
          network_mode: "host",
        },
      });
      if (image.id) copyFileSync(archiveOf(image), join(task.directories.local, "a.tar"));
      try {
        const handle = await driver.start(task);
        await handle.wait();
        await handle.dispose();
        return readFileSync(task.logs.stdoutPath, "utf8").trim();
      } catch (error) {
        return String(error);
      }
    }

    test("a pulled one runs for others only after their own pull, and again without the registry", async () => {
      const image = withCode("pulled");
      const { tag, digest } = registry.add("a/app", image);
      expect(await run("a", tag, "a")).toBe("pulled");
      for (const name of [tag, digest])
        for (const login of [undefined, "b"]) expect(await run("b", name, login)).toContain("steppe registry login");
      for (const id of [image.id, image.id.slice(7, 19)]) expect(await run("b", id)).toContain("another namespace");
      expect(await run("staging", digest, "a")).toBe("pulled");
      const { requests } = registry;
      expect([await run("a", digest), await run("staging", tag)]).toEqual(["pulled", "pulled"]);
      expect(registry.requests).toBe(requests);
    });

    test("its base does not keep others from their own images, nor its login from public ones", async () => {
      expect(await run("b", registry.add("b/app", withCode("own")).tag, "b")).toBe("own");
      expect(await run("c", withCode("archived"))).toBe("archived");
      const { tag } = registry.add("public/app", withCode("public"));
      expect([await run("a", tag, "a"), await run("d", tag)]).toEqual(["public", "public"]);
      const { requests } = registry;
      expect(await run("e", tag)).toBe("public");
      expect(registry.requests).toBe(requests);
    });

    test("the ingress needs no proof of a base that a private image has brought", async () => {
      const layers = [base, layerWith("system", "common")];
      const withBase = (code) => runnable([...layers, layerWith("code", code)]);
      expect(await run("a", registry.add("a/site", withBase("site")).tag, "a")).toBe("site");
      const { tag } = registry.add("public/proxy", withBase("proxy"), layers[1]);
      expect(await run("steppe-ingress", tag)).toBe("proxy");
    });

    test("with a real registry, one namespace proves nothing, and others prove what they share", async () => {
      const layers = [layerWith("system", engine), base];
      const push = (code) =>
        real.push(
          engines.endpoint("docker"),
          archiveOf(runnable([...layers, layerWith("code", code)])),
          `${engine}/${code}`,
        );
      const [first, second, third] = ["first", "second", "third"].map(push);
      const before = proofRequests;
      expect([await run("a", first.tag, "team"), await run("a", second.digest, "team")]).toEqual(["first", "second"]);
      expect(proofRequests).toBe(before);
      for (const login of [undefined, "wrong"])
        expect(await run("f", second.digest, login)).toContain("steppe registry login");
      expect([await run("f", second.digest, "team"), await run("g", third.tag, "team")]).toEqual(["second", "third"]);
      expect(proofRequests).toBeGreaterThan(before);
      expect(await run("h", third.tag.replace(real.host, real.localHost), "team")).toBe("third");
    });

    test("a namespace keeps its image when another pulls a newer one under the tag", async () => {
      const { tag } = registry.add("a/moving", withCode("older"));
      expect([await run("a", tag, "a"), await run("staging", tag, "a")]).toEqual(["older", "older"]);
      registry.add("a/moving", withCode("newer"));
      expect(await run("staging", tag, "a", { force_pull: true })).toBe("newer");
      const { requests } = registry;
      expect(await run("a", tag)).toBe("older");
      expect(registry.requests).toBe(requests);
    });

    test.each(["pulled", "stored", "loaded"])("a layer that was %s is not had for its digest", async (way) => {
      const image = withCode(`${way} code`);
      stored = [image.config, ...image.layers];
      const own = { pulled: registry.add("a/other", image).tag, stored: `steppe.invalid/a@${image.id}`, loaded: image };
      expect(await run("a", own[way], "a")).toBe(`${way} code`);
      for (const [at, named] of [image, runnable(image.layers, "b")].entries()) {
        const { tag } = registry.add(`public/${way}${at}`, named, image.layers[1]);
        const hollow = { ...named, layers: [base, layerWith("code", "none")] };
        for (const attempt of [hollow, named.id, tag, tag, named.id])
          expect(await run("b", attempt)).toMatch(new RegExp(`${SHARED}|another namespace|digest|verification`, "i"));
      }
      expect(await run("a", own[way])).toBe(`${way} code`);
      expect(await run("c", registry.add(`c/${way}`, image).tag, "c")).toBe(`${way} code`);
    });

    test("damage to both lists opens none, and takes none from its namespace", async () => {
      for (const name of readdirSync(stateDirectory))
        if (/^image-access-\w+(\.copy)?$/.test(name)) writeFileSync(join(stateDirectory, name), "");
      const tag = `${registry.host}/a/app:1`;
      expect(await run("b", tag)).toContain("steppe registry login");
      expect(await run("a", tag)).toBe("pulled");
    });
  });
});
