import { decode, type DynamicHostVolume, DynamicHostVolumeSchema, type Node } from "@steppe/structs";

import { type JobOptions, makeJob, type TestState } from "./fixtures.js";

export const MODES = ["reader-only", "writer", "single-writer", "multi-writer"];

/** A dynamic volume and the `HostVolumes` of the node that has it. */
export function makeVolume(ID: string, NodeID: string, modes: readonly string[] | null = MODES, Name = "data") {
  const RequestedCapabilities = modes?.map((mode) => ({
    AccessMode: `single-node-${mode}`,
    AttachmentMode: "file-system",
  }));
  const fields = { ID, NodeID, Name, Namespace: "default", State: "ready", RequestedCapabilities };
  const volume: DynamicHostVolume = decode(DynamicHostVolumeSchema, fields);
  return { volume, HostVolumes: { [Name]: { Name, Path: `/volumes/${ID}`, ReadOnly: false, ID } } };
}

export function addVolumeNode(state: TestState, Name: string, modes: readonly string[] | null = MODES): Node {
  const [ID, volumeID] = [state.random.uuid(), state.random.uuid()];
  const { volume, HostVolumes } = makeVolume(volumeID, ID, modes);
  state.apply("hostVolumeUpsert", { volume });
  return state.addNode({ ID, Name, HostVolumes });
}

/** A job that asks for the volume `data` in that mode; "" is none. */
export function volumeJob(mode: string, request: object = {}, options: JobOptions = {}) {
  const data = { Type: "host", Source: "data", AccessMode: mode && `single-node-${mode}`, ...request };
  return makeJob({ ...options, group: { Volumes: { data }, Update: { MaxParallel: 0 }, ...options.group } });
}
