import { existsSync } from "node:fs";

import { Engine } from "../../src/engine/engine.js";

/** The image that tests run; it has to be there, since no registry may be in reach. */
export const IMAGE = "docker.io/library/node:26-bookworm-slim";

/** An engine that has the image; else why there is none. */
export async function findEngine(): Promise<{ endpoint: string } | { missing: string }> {
  const given = process.env["DOCKER_HOST"];
  const usual = ["/var/run/docker.sock", "/run/podman/podman.sock"].filter((file) => existsSync(file));
  const endpoints = given ? [given] : usual.map((file) => `unix://${file}`);
  if (endpoints.length === 0) return { missing: "no container engine: neither DOCKER_HOST nor a usual socket" };
  let missing = "";
  for (const endpoint of endpoints) {
    try {
      await new Engine(endpoint).json({ path: `/images/${encodeURIComponent(IMAGE)}/json` });
      return { endpoint };
    } catch (error) {
      missing = `${endpoint}: ${(error as Error).message}`;
    }
  }
  return { missing };
}
