import { execFile } from "node:child_process";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";

import { ROOT } from "../manual/blocks.js";
import { missingPrograms } from "../prerequisite.js";
import type { Machine } from "./machine.js";

const run = promisify(execFile);

/** The releases of the Compose guide's application. In two of them, one command fails. */
const SHOP_FAULTS = { 1: "none", 2: "none", 3: "web", 4: "migrate" };

/** For each archive of build-images.sh, the command that installs it on a machine from standard input. */
const INSTALL = {
  postgres: `id=$(docker import -c 'ENTRYPOINT ["entrypoint"]' -c 'CMD ["postgres"]' -)
    printf '%s\\n' "FROM $id" 'VOLUME /var/lib/postgresql/data' 'STOPSIGNAL SIGINT' | docker build -q -t postgres:15 -`,
  redis: `docker import -c 'VOLUME /data' -c 'WORKDIR /data' -c 'CMD ["redis-server"]' - redis:7`,
  rabbitmq: `docker import -c 'VOLUME /var/lib/rabbitmq' -c 'CMD ["rabbitmq-server"]' \\
    -c 'ENV HOME=/var/lib/rabbitmq LANG=C.UTF-8 RABBITMQ_LOGS=- PATH=/usr/lib/rabbitmq/sbin:/usr/lib/erlang/bin:/bin' - rabbitmq:3`,
  traefik: `docker import -c 'ENTRYPOINT ["traefik"]' - traefik:v3.7`,
  prometheus: `docker import -c 'ENTRYPOINT ["prometheus"]' -c 'USER nobody' - prom/prometheus:v3.5.0`,
  dig: `mkdir /opt/dig; tar -x -C /opt/dig
    printf '#!/bin/sh\\nexec chroot /opt/dig dig "$@"\\n' >/usr/bin/dig; chmod +x /usr/bin/dig`,
  caddy: "docker import -c 'ENV PATH=/bin' - caddy:2.11.2",
  nginx: "docker import -c 'ENV PATH=/bin' - nginx:1",
  shop: [
    "cat >/tmp/shop.tar",
    ...Object.entries(SHOP_FAULTS).map(
      ([version, fault]) => `docker import -c 'ENTRYPOINT ["shop"]' -c 'USER nobody' \\
        -c 'ENV VERSION=${version} FAULT=${fault}' /tmp/shop.tar registry.example.com/shop:${version}`,
    ),
  ].join("\n"),
  pebble: "tar -x -C /usr ./bin/pebble ./bin/pebble-challtestsrv",
};

/** Why this host cannot make the images, or undefined if it can. */
export const missingForImages =
  missingPrograms("busybox", "traefik", "prometheus", "dig", "caddy", "pebble") ??
  (existsSync("/usr/lib/postgresql") ? undefined : "PostgreSQL is not installed");

/** Gives the machines images that the guides name, or programs. */
export async function installGuideImages(
  machines: readonly Machine[],
  names: readonly (keyof typeof INSTALL)[],
): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), "steppe-images-"));
  try {
    await run(join(ROOT, "test/support/machines/build-images.sh"), [directory, ...names]);
    for (const name of names) {
      const archive = join(directory, `${name}.tar`);
      await Promise.all(
        machines.map(({ enter }) => run("sh", ["-c", 'exec "$0" sh -ec "$1" <"$2"', enter, INSTALL[name], archive])),
      );
    }
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}
