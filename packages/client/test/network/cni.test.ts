import { chmod, readFile, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { afterEach, expect, test } from "@jest/globals";

import type { Attachment } from "../../src/network/attachment.js";
import { NetworkPlugins } from "../../src/network/cni.js";
import { removeTemporaryDirectories, temporaryDirectory } from "../fixtures.js";

afterEach(removeTemporaryDirectories);

/** A plugin that writes down what it is told, and answers. */
async function addPlugin(directory: string, name: string, answer: string, exitCode = 0): Promise<void> {
  const file = path.join(directory, name);
  const script = `#!/bin/sh
printf '%s %s %s %s %s ' ${name} "$CNI_COMMAND" "$CNI_CONTAINERID" "$CNI_NETNS" "$CNI_IFNAME" >>${directory}/told
{ cat; echo; } >>${directory}/told
echo '${answer}'
exit ${exitCode}`;
  await writeFile(file, script);
  await chmod(file, 0o755);
}

const told = async (directory: string): Promise<string[]> =>
  (await readFile(path.join(directory, "told"), "utf8")).trimEnd().split("\n");

const attachment = (...types: string[]): Attachment => ({
  list: {
    cniVersion: "0.4.0",
    name: "net",
    plugins: types.map((type) => ({ type, ...(type === "ports" && { capabilities: { portMappings: true } }) })),
  },
  ...{ containerId: "a1", namespace: "/run/netns/a1", interfaceName: "eth0", args: "" },
  portMappings: [{ hostPort: 20001, containerPort: 80, protocol: "tcp" }],
});

test("plugins are asked in turn, each with what the last has made; and in reverse to take it down", async () => {
  const directory = await temporaryDirectory();
  await addPlugin(directory, "link", '{"ips": [{"address": "10.0.0.2/24"}]}');
  await addPlugin(directory, "ports", '{"ips": [{"address": "10.0.0.2/24"}], "dns": {}}');
  const plugins = new NetworkPlugins(["/no/such/directory", directory]);
  const result = await plugins.add(attachment("link", "ports"));
  expect(result).toEqual({ ips: [{ address: "10.0.0.2/24" }], dns: {} });
  await plugins.remove(attachment("link", "ports"), result);
  const common = '"cniVersion":"0.4.0","name":"net"';
  const mapped = '"runtimeConfig":{"portMappings":[{"hostPort":20001,"containerPort":80,"protocol":"tcp"}]}';
  const first = '"prevResult":{"ips":[{"address":"10.0.0.2/24"}]}';
  const last = '"prevResult":{"ips":[{"address":"10.0.0.2/24"}],"dns":{}}';
  expect(await told(directory)).toEqual([
    `link ADD a1 /run/netns/a1 eth0 {"type":"link",${common}}`,
    `ports ADD a1 /run/netns/a1 eth0 {"type":"ports",${common},${mapped},${first}}`,
    `ports DEL a1 /run/netns/a1 eth0 {"type":"ports",${common},${mapped},${last}}`,
    `link DEL a1 /run/netns/a1 eth0 {"type":"link",${common},${last}}`,
  ]);
});

test("plugins of versions before 0.4.0 are not asked to check, nor shown at the end what they made", async () => {
  const directory = await temporaryDirectory();
  await addPlugin(directory, "link", "{}");
  const plugins = new NetworkPlugins([directory]);
  const old = attachment("link");
  const result = { ips: [{ address: "10.0.0.2/24" }] };
  for (const cniVersion of ["0.3.1", "1.1.0"]) {
    const versioned = { ...old, list: { ...old.list, cniVersion } };
    await plugins.check(versioned, result);
    await plugins.remove(versioned, result);
  }
  const asked = (await told(directory)).map((line) => `${line.split(" ")[1]} ${line.includes("prevResult")}`);
  expect(asked).toEqual(["DEL false", "CHECK true", "DEL true"]);
});

test("a failure is told in the plugin's words after some attempts, and keeps no other from being taken down", async () => {
  const directory = await temporaryDirectory();
  await addPlugin(directory, "link", "{}");
  await addPlugin(directory, "broken", '{"code": 7, "msg": "no room", "details": "10.0.0.0/24 is full"}', 1);
  const plugins = new NetworkPlugins([directory]);
  const both = attachment("link", "broken");
  await expect(plugins.add(both)).rejects.toThrow("network plugin broken failed (ADD): no room: 10.0.0.0/24 is full");
  await expect(plugins.remove(both, undefined)).rejects.toThrow("(DEL): no room");
  const operations = (await told(directory)).map((line) => line.split(" ").slice(0, 2).join(" "));
  const attempt = ["link ADD", "broken ADD", "broken DEL", "link DEL"];
  expect(operations).toEqual([...attempt, ...attempt, ...attempt]);
  await expect(plugins.add(attachment("absent"))).rejects.toThrow(
    `network plugin absent is not in ${directory}: install it, or set client.cni_path`,
  );
});
