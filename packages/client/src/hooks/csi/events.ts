import type { EventDraft } from "../../tasks/task-events.js";

const event = (Type: string, message: string): EventDraft => ({ Type, Message: message, DisplayMessage: message });

export const pluginHealthy = (pluginId: string): EventDraft => event("Plugin became healthy", `plugin: ${pluginId}`);

export const pluginUnhealthy = (problem: string): EventDraft => event("Plugin became unhealthy", problem);

export const pluginNeeded = (volumes: readonly string[]): EventDraft =>
  event("Waiting for Volume", `Stopping after the release of CSI volumes: ${volumes.join(", ")}`);

export const waitingForVolume = (volumeId: string, reason: string): EventDraft =>
  event("Waiting for Volume", `Waiting for CSI volume ${volumeId}: ${reason}`);

export const releaseFailed = (volumeId: string, reason: string): EventDraft =>
  event("Releasing Volume", `CSI volume ${volumeId} stays claimed until a retry succeeds: ${reason}`);

export const expansionFailed = (volumeId: string, reason: string): EventDraft =>
  event("Volume Not Expanded", `The file system of CSI volume ${volumeId} keeps its old size: ${reason}`);
