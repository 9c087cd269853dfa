// What one work for a backup uses of the node: restic, and room on the disk.
import type { Restic } from "@steppe/linux";
import type { Clock } from "@steppe/shared";

import { MIB } from "../config/disk-limits.js";
import { type Room, withRoomIn } from "../directory/spare-room.js";
import type { WorkRun } from "./work-slots.js";

export interface Workspace extends WorkRun {
  /** Its progress is reported after `action`. */
  restic(action: string, signal?: AbortSignal): Restic;
  /** The mount point for confined programs. */
  readonly root: string;
  readonly volumesDirectory: string;
  readonly minFreeMB: number | undefined;
  readonly clock: Clock;
}

/** Runs work that writes below the volumes' directory. */
export const withRoom = <T>(workspace: Workspace, room: Room, work: (signal: AbortSignal) => Promise<T>): Promise<T> =>
  withRoomIn(workspace.volumesDirectory, workspace, room, work);

export const progressText = (action: string, doneBytes: number, totalBytes: number): string =>
  `${action}: ${Math.floor(doneBytes / MIB)}${totalBytes > 0 ? ` of ${Math.ceil(totalBytes / MIB)}` : ""} MiB`;
