import { expect } from "@jest/globals";

import type { Stage } from "./caller.js";

async function intentions({ steppe }: Stage): Promise<void> {
  await steppe.ok("intention allow web db -description=orders");
  await steppe.ok("intention deny web cache -description=unused");
  // A change of the action keeps the description.
  await steppe.ok("intention deny web db");
  expect(await steppe.json("intention list")).toMatchObject([
    { DestinationName: "cache", Action: "deny", Description: "unused" },
    { DestinationName: "db", Action: "deny", Description: "orders" },
  ]);
  await steppe.template("intention list", "0.DestinationName", "cache");
  await steppe.removes("intention list", "-service=db", "cache");
  await steppe.ok("intention allow * db");
  await steppe.formats("intention check api db", "Intention.SourceName", "*");
  await steppe.shows("intention create shop pay -description=bills", "allow shop -> pay");
  await steppe.fails("intention create -deny shop pay", "-replace replaces it");
  await steppe.fails("intention create -allow -deny shop pay", "either -allow or -deny");
  await steppe.shows("intention create -deny -replace shop pay", "deny shop -> pay");
  await steppe.formats("intention list -service=pay", "0.Description", "bills");
  for (const name of ["web,api", "web "])
    expect((await steppe.run(`intention allow '${name}' mail`)).err).toContain(`Warning: "${name}" is taken as`);
  expect((await steppe.run("intention allow web-2 mail")).err).toBe("");
}

async function authority({ steppe }: Stage): Promise<void> {
  await steppe.ok("mesh ca set-config -leaf-ttl=24h");
  await steppe.ok("mesh ca set-config -rotation-period=0s");
  await steppe.formats("mesh ca status", "Config.LeafCertTTL", "24h");
  await steppe.template("mesh ca status", "Config.RotationPeriod", "0s");
  const countRoots = async () => (await steppe.ok("mesh ca status -pem")).match(/BEGIN CERTIFICATE/g)?.length;
  await steppe.ok("mesh ca rotate");
  expect(await countRoots()).toBe(2);
  await steppe.ok("mesh ca rotate -revoke -yes");
  expect(await countRoots()).toBe(1);
}

export const meshAreas = [intentions, authority];
