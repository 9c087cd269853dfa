import { randomUUID } from "node:crypto";

import type { HandlersOf } from "@steppe/server-context";
import type { UserEvent } from "@steppe/structs";

import { filterByAcl } from "../acl/identity.js";
import type { clusterEndpoints } from "../endpoints/cluster.js";
import { errors } from "../errors.js";

const PAYLOAD_BYTES_MAX = 512;

export const eventHandlers: Pick<HandlersOf<typeof clusterEndpoints>, "fireEvent" | "listEvents"> = {
  fireEvent: async (context, request) => {
    const payload = request.rawBody ?? Buffer.alloc(0);
    if (payload.length > PAYLOAD_BYTES_MAX)
      throw errors.valueTooLarge({ limit: PAYLOAD_BYTES_MAX, size: payload.length });
    const { query } = request;
    const event: UserEvent = {
      ID: randomUUID(),
      Name: request.params.name,
      Payload: payload.toString("base64"),
      NodeFilter: query.get("node") ?? "",
      ServiceFilter: query.get("service") ?? "",
      TagFilter: query.get("tag") ?? "",
      Version: 1,
      LTime: 0,
      CreateIndex: 0,
      ModifyIndex: 0,
    };
    const { index } = await context.propose("userEventFire", { event });
    return { data: { ...eventView({ ...event, CreateIndex: index }), LTime: 0 } };
  },

  listEvents: (view, request) => {
    const name = request.query.get("name") ?? "";
    const named = [...view.scan("userEvents")].filter((row) => name === "" || row.Name === name);
    const { rows, headers } = filterByAcl(request, named, (permissions, row) =>
      permissions.allows("event", "read", row.Name),
    );
    return { data: rows.map(eventView), index: view.tableIndex("userEvents"), headers };
  },
};

function eventView({ ID, Name, Payload, NodeFilter, ServiceFilter, TagFilter, Version, CreateIndex }: UserEvent) {
  return {
    ID,
    Name,
    Payload: Payload === "" ? null : Payload,
    NodeFilter,
    ServiceFilter,
    TagFilter,
    Version,
    LTime: CreateIndex,
  };
}
