// Debian's docker-registry, with TLS and a password. It needs the test file's own network and /etc.
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, copyFileSync, existsSync, mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { freePorts } from "../ports.js";
import { until } from "../until.js";

/** From .ci/install. */
export const REGISTRY = "/var/cache/steppe-tests/registry/usr/bin/docker-registry";
export const missingRegistry = existsSync(REGISTRY) ? undefined : "needs docker-registry";
/** That of scripts/test/isolate.sh. Docker would not verify a certificate on loopback. */
const ADDRESS = "192.0.2.2";
/** The user `team` with the password `secret`. */
const USERS = "team:$2y$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW\n";

export async function startRealRegistry() {
  if (!process.env["STEPPE_HOST_NETWORK"]) throw new Error("the test file has no namespaces of its own");
  const [cwd, port] = [mkdtempSync(join(tmpdir(), "registry-")), await freePorts()];
  const request = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out ca.crt -subj /CN=registry`;
  execFileSync("openssl", [...request.split(" "), "-addext", `subjectAltName=IP:${ADDRESS}`], { cwd, stdio: "pipe" });
  const host = `${ADDRESS}:${port}`;
  mkdirSync(`/etc/docker/certs.d/${host}`, { recursive: true });
  copyFileSync(join(cwd, "ca.crt"), `/etc/docker/certs.d/${host}/ca.crt`);
  appendFileSync("/etc/hosts", "\n127.0.0.1 registry.test\n");
  const settings = {
    version: "0.1",
    http: { addr: `:${port}`, tls: { certificate: "ca.crt", key: "key" } },
    auth: { htpasswd: { realm: "test", path: "users" } },
    storage: { filesystem: { rootdirectory: cwd } },
  };
  writeFileSync(join(cwd, "users"), USERS);
  writeFileSync(join(cwd, "registry.yml"), JSON.stringify(settings));
  writeFileSync(join(cwd, "config.json"), JSON.stringify({ auths: { [host]: { auth: btoa("team:secret") } } }));
  const child = spawn(REGISTRY, ["serve", "registry.yml"], { cwd, stdio: "ignore" });
  const exited = once(child, "exit");
  await until(async () => (await fetch(`http://127.0.0.1:${port}/`)).text(), "the registry");
  return {
    host,
    /** A name of loopback, for which the certificate is not valid. */
    localHost: `registry.test:${port}`,
    /** Pushes the archive's image through a Docker, which does not keep it. */
    push(endpoint: string, archive: string, repository: string) {
      const docker = (...words: string[]) =>
        /sha256:\w+/.exec(
          execFileSync("docker", ["--config", cwd, "--host", endpoint, ...words], { encoding: "utf8" }),
        )?.[0];
      const tag = `${host}/${repository}:1`;
      docker("tag", docker("load", "--input", archive), tag);
      const digest = `${host}/${repository}@${docker("push", tag)}`;
      docker("rmi", tag);
      return { tag, digest };
    },
    stop: () => (child.kill("SIGKILL"), exited),
  };
}
