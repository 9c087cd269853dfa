// The stage that records a project's key and node, and creates its volumes.
import { NodeEligibility } from "@steppe/structs";

import type { Storage } from "../translation/translate.js";
import { NO_NODE, type Observed } from "./model.js";
import type { Stage } from "./situation.js";
import { nextRecord } from "./storage-record.js";

export const mountedVolumes = ({ volumes, externalVolumes }: Storage): string[] => [...volumes, ...externalVolumes];

export const missingVolumes = (volumes: Observed["volumes"], storage: Storage): string[] =>
  storage.volumes.filter((name) => !volumes.some(({ Name, State }) => Name === name && State !== "pending"));

export const prepareStorage: Stage = (situation) => {
  const { key, nodeID, translation } = situation.wanted;
  const { state, volumes, nodes } = situation.observed;
  const { storage } = translation;
  if (state.key === undefined) return { kind: "saveState", state: { ...state, key } };
  const record = nextRecord(situation);
  if (record !== (state.storage ?? "")) return { kind: "saveState", state: { ...state, storage: record } };
  if (storage.services.length === 0) return undefined;
  // The first volume of a project decides its node.
  const needsAnchor = nodeID === NO_NODE && storage.volumes.length === 0;
  const [name = needsAnchor ? storage.anchor : undefined] = missingVolumes(volumes, storage);
  if (name !== undefined && !volumes.some((each) => each.Name === name && each.State !== "pending")) {
    const place = nodeID === NO_NODE ? "a node that the first run chooses" : `node ${situation.nodeName(nodeID)}`;
    const summary = needsAnchor ? "Choose a node for the storage" : `Create the volume "${name}", empty, on ${place}`;
    return { kind: "createVolume", name, summary };
  }
  const anonymous = JSON.stringify(storage.anonymous);
  if (state.node !== nodeID || state.anonymous !== anonymous)
    return { kind: "saveState", state: { ...state, node: nodeID, anonymous } };
  const waiting = storage.services.join(", ");
  const node = situation.nodeName(nodeID);
  situation.say("line", `Storage is on node ${node}. While that is down or drained, these wait: ${waiting}`);
  // A node stays ineligible after a drain. The scheduler's reason would only name the constraint on its ID.
  if (nodes.find(({ ID }) => ID === nodeID)?.SchedulingEligibility === NodeEligibility.ineligible)
    situation.say(
      "warning",
      `${node} is ineligible, so no new copy of ${waiting} starts until you run \`steppe node eligibility -enable ${nodeID.slice(0, 8)}\``,
    );
  return undefined;
};
