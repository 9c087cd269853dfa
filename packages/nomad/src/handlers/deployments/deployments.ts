import { toDeploymentResponse } from "@steppe/structs";
import type { Handlers } from "../nomad-context.js";
import { listSource } from "@steppe/pipeline";
import { allocationsOf } from "../allocations/allocations.js";
import { requireNamespace } from "../authorization.js";
import { checkIDPrefix, parseID } from "../ids.js";

const LIST = listSource({ table: "deployments", order: "created", stub: toDeploymentResponse });

/** Deployments: listing and reading them. */
export const deploymentHandlers = {
  listDeployments: (_view, { query }) => {
    checkIDPrefix("deployment", query.get("prefix"));
    return LIST;
  },

  getDeployment: (view, request) => {
    const id = parseID("deployment", request.params.id);
    const row = view.get("deployments", id);
    if (!row) return { missing: "deployment not found", index: view.rowIndex("deployments", id) };
    requireNamespace(request, row);
    return { row, render: toDeploymentResponse, index: row.ModifyIndex };
  },

  listDeploymentAllocations: (view, request) => {
    const id = parseID("deployment", request.params.id);
    return allocationsOf(view, request, "byDeployment", id, view.get("deployments", id));
  },
} satisfies Partial<Handlers>;
