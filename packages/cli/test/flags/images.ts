import { writeFileSync } from "node:fs";

import { expect } from "@jest/globals";

import { archiveOf, imageOf, layerOf } from "../../../../test/support/images/archives.js";
import type { Stage } from "./caller.js";

async function images({ steppe }: Stage): Promise<void> {
  const image = imageOf(layerOf("a"));
  expect(await steppe.ok(`image push -archive=${archiveOf(image)} app`)).toBe(image.reference);
  await steppe.formats("image list", "Images.0.Reference", image.reference);
  writeFileSync("built.yaml", "name: built\nservices:\n  web: { image: team/web, build: . }\n");
  for (const command of ["job plan", "job run -output"]) {
    expect((await steppe.run(`${command} built.yaml`)).err).toContain("web: the nodes pull team/web");
    // These nodes have no Docker.
    await steppe.fails(`${command} -build built.yaml`, "web: no node can run a built image");
  }
  await steppe.fails("compose up -file=built.yaml -build", "web: no node can run a built image");
}

export const imageAreas = [images];
