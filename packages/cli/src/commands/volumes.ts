import { type Command, EXAMPLE_FLAGS, flag, OUTPUT_FLAGS, PAGE_FLAGS, VERBOSE } from "../command.js";
import type { Invocation } from "../invocation.js";

const resources = () => import("../handlers/resources.js");
const volumes = () => import("../handlers/volumes.js");
const TYPE = { type: flag.text("host or csi (host)") };

const kindOf = ({ flags }: Invocation) => (flags.text("type") === "csi" ? "csiVolume" : "hostVolume");

/** Commands for volumes and their claims. */
export const volumeCommands: readonly Command[] = [
  {
    name: "volume status",
    arguments: "[VOLUME]",
    summary: "lists volumes, or shows one",
    flags: {
      ...OUTPUT_FLAGS,
      ...VERBOSE,
      ...TYPE,
      short: flag.switch("accepted for compatibility"),
      plugin_id: flag.text("only of this plugin"),
      node: flag.text("only on this node"),
      "node-pool": flag.text("only on nodes of this pool"),
    },
    run: async (invocation) => (await volumes()).showVolumes(invocation, kindOf(invocation)),
  },
  {
    name: "volume init",
    arguments: "[FILE]",
    summary: "writes an example of a volume",
    flags: { ...EXAMPLE_FLAGS, ...TYPE },
    run: async (invocation) => (await import("../handlers/examples.js")).writeExample(invocation, "volume"),
  },
  ...(["create", "register"] as const).map((verb): Command => ({
    name: `volume ${verb}`,
    arguments: "FILE",
    summary: `${verb}s a volume`,
    flags: {
      verbose: flag.switch("accepted for compatibility: IDs are printed in full"),
      detach: flag.switch("accepted for compatibility: a volume is ready immediately"),
      id: flag.text("change the volume with this ID"),
      "policy-override": flag.switch("accepted for compatibility"),
    },
    run: async (invocation) => (await volumes()).writeVolume(invocation, verb),
  })),
  {
    name: "volume delete",
    aliases: ["volume deregister"],
    arguments: "VOLUME",
    summary: "deletes a volume",
    flags: {
      ...TYPE,
      force: flag.switch("also if a job has claimed it, or its node does not answer"),
      secret: flag.list("accepted for compatibility"),
    },
    run: async (invocation) =>
      kindOf(invocation) === "csiVolume"
        ? (await resources()).deleteResource(invocation, "csiVolume")
        : (await volumes()).deleteHostVolume(invocation),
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
    flags: { y: flag.switch("accepted for compatibility"), yes: flag.switch("accepted for compatibility") },
    run: async (invocation) => (await volumes()).deleteClaim(invocation),
  },
];
