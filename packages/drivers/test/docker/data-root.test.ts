import { mkdir, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { afterEach, expect, test } from "@jest/globals";

import { isStoredLocally } from "../../src/container/docker-data-root.js";
import { removeTemporaryDirectories, temporaryDirectory } from "../fixtures.js";

afterEach(removeTemporaryDirectories);

test.each([
  ["/var/lib/docker", "etc/docker/daemon.json", "{"],
  ["/mnt/big disk", "etc/docker/daemon.json", '{ "data-root" : "/mnt/big disk", "live-restore": true }'],
  ["/mnt/a", "etc/default/docker", 'DOCKER_OPTS="--data-root=/mnt/a"'],
  ["/mnt/b", "etc/systemd/system/docker.service.d/disk.conf", "ExecStart=dockerd --data-root /mnt/b -H fd://"],
])("a container in %s is found with %s", async (dataRoot, file, text) => {
  const root = await temporaryDirectory();
  for (const directory of [path.dirname(file), `${dataRoot}/containers/here`])
    await mkdir(path.join(root, directory), { recursive: true });
  await writeFile(path.join(root, file), text);
  expect([await isStoredLocally("here", root), await isStoredLocally("elsewhere", root)]).toEqual([true, false]);
});
