import { importKey, type ImportKind, isUnchangedCopy, serviceKey } from "@steppe/state";
import {
  decode,
  deepEqual,
  type ImportStatus,
  MIRROR_NODE_ID,
  MirroredServicesSchema,
  type ServiceRegistration,
  toNomadService,
} from "@steppe/structs";
import { importObjects } from "@steppe/server-context";

import type { Handlers } from "../nomad-context.js";
import { writeResult } from "../response-meta.js";
import { aclImporters } from "./import-acl.js";
import { clusterImporters } from "./import-cluster.js";
import { jobImporter } from "./import-jobs.js";

/** The number of rows in one page or one log entry. */
const BATCH = 1000;

const IMPORTERS = { ...clusterImporters, ...aclImporters, job: jobImporter };

/** The servers' side of `steppe migrate`. Consul's objects are imported through Consul's API. */
export const importHandlers = {
  listImports: (view, { query }) => {
    const kind = query.get("kind");
    const range = {
      prefix: kind ? importKey(kind, query.get("prefix") ?? "") : "",
      from: query.get("from") || undefined,
    };
    const page = { Records: [] as ImportStatus[], Next: "" };
    for (const { Kind, Key, Source, Revision, Notes } of view.scan("imports", range)) {
      if (page.Records.length === BATCH) {
        page.Next = importKey(Kind, Key);
        break;
      }
      const ChangedHere = !isUnchangedCopy(view, Kind as ImportKind, Key);
      page.Records.push({ Kind, Key, Source, Revision, Notes, ChangedHere });
    }
    return { data: page, index: view.tableIndex("imports") };
  },

  importObjects: (context, request) => importObjects(context, request, IMPORTERS),

  forgetImports: async (context) => {
    let index = 0;
    while (context.state.count("imports") > 0) {
      const keys: string[] = [];
      for (const { Kind, Key } of context.state.scan("imports")) if (keys.push(importKey(Kind, Key)) === BATCH) break;
      ({ index } = await context.propose("importsForget", { keys }));
    }
    return writeResult(index, {});
  },

  setMirroredServices: async (context, { body }) => {
    const { Services: given } = decode(MirroredServicesSchema, body ?? {});
    const plain = (row: ServiceRegistration): ServiceRegistration => ({ ...row, CreateIndex: 0, ModifyIndex: 0 });
    // Without a job and an allocation, the instance is not taken for one of the copied job.
    const foreign = { NodeID: MIRROR_NODE_ID, JobID: "", AllocID: "" };
    const rows = given.map((row) => plain({ ...toNomadService(row), ...foreign }));
    const wanted = new Set(rows.map(serviceKey));
    const deletes = context.state
      .byIndex("serviceRegistrations", "byNode", MIRROR_NODE_ID)
      .filter((row) => !wanted.has(serviceKey(row)))
      .map(({ Namespace, ServiceName, ID }) => ({ Namespace, ServiceName, ID }));
    const upserts = rows.filter((row) => {
      const known = context.state.get("serviceRegistrations", serviceKey(row));
      return known === undefined || (known.NodeID === MIRROR_NODE_ID && !deepEqual(plain(known), row));
    });
    let index = 0;
    while (upserts.length + deletes.length > 0) {
      const batch = { upserts: upserts.splice(0, BATCH), deletes: deletes.splice(0, BATCH) };
      ({ index } = await context.propose("servicesUpdate", { nodeID: MIRROR_NODE_ID, ...batch }));
    }
    return writeResult(index, {});
  },
} satisfies Partial<Handlers>;
