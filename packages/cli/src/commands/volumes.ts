import { type Command, CONFIRM_PREFIX, EXAMPLE_FLAGS, flag, OUTPUT_FLAGS, PAGE_FLAGS, VERBOSE } from "../command.js";

const resources = () => import("../objects/resources.js");
const volumes = () => import("../handlers/volumes.js");
const csi = () => import("../handlers/csi/volumes.js");
const TYPE = { type: flag.text("host or csi (whichever has the volume)") };
const SECRET = { secret: flag.list("KEY=VALUE for the CSI plugin") };
const FULL_IDS = { verbose: flag.switch("accepted for compatibility: IDs are printed in full") };

/** Commands for volumes, their claims and snapshots, and CSI plugins. */
export const volumeCommands: readonly Command[] = [
  {
    name: "volume status",
    aliases: ["volume list"],
    arguments: "[VOLUME]",
    summary: "lists volumes, or shows one by its name or ID",
    flags: {
      ...OUTPUT_FLAGS,
      ...VERBOSE,
      ...TYPE,
      short: flag.switch("without a CSI volume's claims and capabilities"),
      plugin_id: flag.text("only of this plugin"),
      node: flag.text("only on this node"),
      "node-pool": flag.text("only on nodes of this pool"),
    },
    run: async (invocation) => (await volumes()).showVolumes(invocation),
  },
  {
    name: "volume init",
    arguments: "[FILE]",
    summary: "writes an example of a volume",
    flags: { ...EXAMPLE_FLAGS, type: flag.text("host or csi (host)") },
    run: async (invocation) => (await import("../objects/examples.js")).writeExample(invocation, "volume"),
  },
  ...(["create", "register"] as const).map((verb): Command => ({
    name: `volume ${verb}`,
    arguments: "FILE",
    summary: `${verb}s a volume`,
    flags: {
      ...FULL_IDS,
      detach: flag.switch("accepted for compatibility: a volume is ready immediately"),
      id: flag.text("change the volume with this ID"),
      "policy-override": flag.ignored("switch"),
    },
    run: async (invocation) => (await volumes()).writeVolume(invocation, verb),
  })),
  {
    name: "volume delete",
    arguments: "VOLUME",
    summary: "deletes a volume with its data. The files of a registered host volume stay",
    flags: {
      ...TYPE,
      ...CONFIRM_PREFIX,
      ...SECRET,
      force: flag.switch("a host volume: also if a job has claimed it, or its node does not answer"),
    },
    run: async (invocation) => (await volumes()).deleteVolume(invocation),
  },
  {
    name: "volume deregister",
    arguments: "VOLUME",
    summary: "forgets a CSI volume or a registered host volume, and keeps its data",
    flags: {
      ...TYPE,
      ...CONFIRM_PREFIX,
      secret: flag.ignored("list"),
      force: flag.switch("also if finished allocations have not released it; for a host volume as in `volume delete`"),
    },
    run: async (invocation) => (await volumes()).deregisterVolume(invocation),
  },
  {
    name: "volume detach",
    arguments: "VOLUME NODE",
    summary: "takes a CSI volume from a lost node. Make sure first that the node is off",
    flags: { ...CONFIRM_PREFIX, force: flag.switch("also from a node that is up and cannot unmount it") },
    run: async (invocation) => (await csi()).detachCSIVolume(invocation),
  },
  {
    name: "volume snapshot create",
    arguments: "VOLUME NAME",
    summary: "takes a snapshot of a CSI volume",
    flags: { ...OUTPUT_FLAGS, ...FULL_IDS, ...SECRET, parameter: flag.list("KEY=VALUE for the CSI plugin") },
    run: async (invocation) => (await csi()).createSnapshot(invocation),
  },
  {
    name: "volume snapshot list",
    summary: "lists the snapshots of a CSI plugin",
    flags: { ...OUTPUT_FLAGS, ...FULL_IDS, ...PAGE_FLAGS, ...SECRET, plugin: flag.text("the plugin's ID") },
    run: async (invocation) => (await csi()).listSnapshots(invocation),
  },
  {
    name: "volume snapshot delete",
    arguments: "PLUGIN SNAPSHOT",
    summary: "deletes a snapshot",
    flags: SECRET,
    run: async (invocation) => (await csi()).deleteSnapshot(invocation),
  },
  {
    name: "volume claim list",
    summary: "lists which groups claim volumes",
    flags: {
      ...OUTPUT_FLAGS,
      ...VERBOSE,
      ...PAGE_FLAGS,
      job: flag.text("only this job"),
      group: flag.text("only this group"),
      "volume-name": flag.text("only volumes of this name"),
    },
    run: async (invocation) =>
      (await resources()).listResource(invocation, "volumeClaim", {
        job_id: invocation.flags.text("job"),
        task_group: invocation.flags.text("group"),
        volume_name: invocation.flags.text("volume-name"),
      }),
  },
  {
    name: "volume claim delete",
    arguments: "CLAIM",
    summary: "deletes a claim, so that its allocation may start on another volume",
    flags: { ...CONFIRM_PREFIX, y: flag.switch("the same as -yes") },
    run: async (invocation) => (await volumes()).deleteClaim(invocation),
  },
  {
    name: "plugin status",
    aliases: ["plugin list"],
    arguments: "[PLUGIN]",
    summary: "lists CSI plugins, or shows one",
    flags: { ...OUTPUT_FLAGS, ...VERBOSE, type: flag.text("csi"), short: flag.switch("without its instances") },
    run: async (invocation) => (await import("../handlers/csi/plugins.js")).pluginStatus(invocation),
  },
];
