// Compose files, and clusters that run them, as the inputs of `nextStep`.
import { fileURLToPath } from "node:url";

import { expect } from "@jest/globals";
import { canonicalizeJob, decodeJob } from "@steppe/structs";

import { loadProject, type Observed, translateProject, type Wanted } from "../../src/index.js";

export const DATA = "/var/lib/postgresql/data";
const PACKAGE = fileURLToPath(new URL("../..", import.meta.url));
/** What the nodes have found in the images that have a team's names. */
const IMAGES = {
  store: { Volumes: [DATA], Program: "start.sh" },
  "store:3": { Volumes: [DATA], Program: "start.sh", DataDirectory: `${DATA}/15` },
  "site:1": { Volumes: [], Program: "site" },
  "site:2": { Volumes: [], Program: "site" },
  cache: { Volumes: ["/data"], Program: "redis-server" },
  notes: { Volumes: ["/data"], Program: "notes" },
};
const AFTER = "depends_on: { migrate: { condition: service_completed_successfully } }";
export const database = (name: string, volume: string, more = "", tag = "15") =>
  `${name}: { image: "postgres:${tag}", volumes: ["${volume}:${DATA}"], ${more} }`;
export const DB = database("db", "data");
export const web = (name = "web", tag = 1) => `${name}: { image: "app:${tag}", x-https: "shop.example.com:80" }`;
export const shop = (tag = 1, db = DB) => [
  db,
  `migrate: { image: "app:${tag}", depends_on: [db] }`,
  `web: { image: "app:${tag}", ${AFTER} }`,
];

export function wantedOf(services: string[], { nodeID = "n1", ...options } = {}): Wanted {
  const volumes =
    "volumes: { data: {}, other: {}, same: { name: shop_data }, named: { name: pg }, pg: { external: true } }";
  const configs = `configs: { usual: { content: "dir /data" }, inner: { content: "dir new" }, outer: { content: "dir /srv" } }`;
  const content = `name: shop\n${configs}\nservices:\n${services.map((line) => `  ${line}\n`).join("")}${volumes}`;
  const loaded = loadProject({ content, file: "compose.yaml", directory: PACKAGE, environment: {} });
  const images = Object.entries(loaded.project.services).flatMap(([task, { image: name }]) =>
    IMAGES[name] ? [[task, { name, digests: [], Healthcheck: null, ...IMAGES[name] }]] : [],
  );
  const target = { namespace: "default", key: "key", nodeID, volumes: new Map(), allowsUnlimitedMemory: true };
  const translation = translateProject(loaded, PACKAGE, { ...target, images: new Map(images) });
  expect(translation.problems).toEqual([]);
  return { ...target, translation, options };
}

export const EMPTY: Observed = { nowMs: 0, state: {}, volumes: [], nodes: [], nearJobs: [], jobs: new Map() };

/** The main job as 0.2.0 registered these files: as translated. The newest comes first, and all but it are stable. */
export function clusterWith(files: string[][], { isStable = true } = {}): Observed {
  const translations = files.map((services) => wantedOf(services).translation);
  const versions = translations.map(({ main }, at) => ({
    ...canonicalizeJob(decodeJob(main!.job)),
    Version: files.length - 1 - at,
    JobModifyIndex: 100 - at,
    Stable: isStable || at > 0,
  }));
  const allocations = versions[0].TaskGroups.map(({ Name }) => ({
    TaskGroup: Name,
    JobVersion: versions[0].Version,
    DesiredStatus: "run",
    ClientStatus: "running",
    TaskStates: { [Name]: { Health: "healthy" } },
  }));
  return {
    ...EMPTY,
    state: { key: "key", node: "n1", anonymous: "[]" },
    volumes: translations[0].storage.volumes.map((Name) => ({ Name, NodeID: "n1", State: "ready" })),
    values: translations[0].main!.variables,
    nearJobs: [versions[0]],
    jobs: new Map([["shop", { versions, deployments: [], allocations, evaluations: [] }]]),
  };
}
