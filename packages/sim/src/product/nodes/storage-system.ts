import type { CSICallResult, CSIControllerCall } from "@steppe/structs";

import type { Story } from "../story/story.js";
import type { Application } from "./application.js";

export const CSI_PLUGIN = "disks";

/** The disks behind the CSI plugin. Like many real systems, it attaches a disk wherever it is told to. */
export class StorageSystem {
  /** Each is `DISK on NODE`. */
  readonly attachments = new Set<string>();
  /** Without a controller the disks are file shares, which every node reaches. */
  readonly hasController: boolean;
  isAvailable = true;
  readonly #story: Story;
  readonly #applications: () => readonly Application[];

  constructor(story: Story, applications: () => readonly Application[], hasController: boolean) {
    this.hasController = hasController;
    this.#story = story;
    this.#applications = applications;
  }

  isAttached(disk: string, node: string): boolean {
    return !this.hasController || this.attachments.has(`${disk} on ${node}`);
  }

  call({ Method, Request }: CSIControllerCall): CSICallResult {
    if (!this.isAvailable) return { Error: { Code: "UNAVAILABLE", Message: "the storage system does not answer" } };
    const {
      volume_id: disk = "",
      node_id: node = "",
      name = "",
    } = Request as { volume_id?: string; node_id?: string; name?: string };
    if (Method === "CreateVolume") return { Response: { volume: { volume_id: name } } };
    if (Method === "ValidateVolumeCapabilities") return { Response: { confirmed: { volume_capabilities: [] } } };
    if (Method === "ControllerPublishVolume") this.#attach(disk, node);
    if (Method === "ControllerUnpublishVolume") this.#detach(disk, node);
    return { Response: {} };
  }

  #attach(disk: string, node: string): void {
    if (!this.isAttached(disk, node)) this.#story.tell(`the disk ${disk} is attached to ${node}`, "db");
    this.attachments.add(`${disk} on ${node}`);
  }

  #detach(disk: string, node: string): void {
    if (this.attachments.delete(`${disk} on ${node}`))
      this.#story.tell(`the disk ${disk} is detached from ${node}`, "db");
    const writer = this.#applications().find(({ nodeName, volumes }) => nodeName === node && volumes.includes(disk));
    if (writer)
      this.#story.broken(
        "a volume stays with its writer",
        `${disk} was detached while ${writer.name} ran`,
        writer.jobID,
      );
  }
}
