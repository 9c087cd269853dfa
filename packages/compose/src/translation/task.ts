import { containerTask, hiddenMap, labelsOf } from "./container.js";
import { type GroupInput, type Subject, type TaskInput, withoutEmpty } from "./context.js";
import { emptyDirectoriesOf, linksOf, mountCopies } from "./file-copies.js";
import { imageFields } from "./images.js";
import type { Mounts } from "./mounts.js";
import { endsOnSuccess, type Unit } from "./roles.js";
import { serviceBlocks } from "./services.js";
import { Values, type Variable } from "./values.js";

/** A service with what has been decided for it before its group is. */
export interface Member {
  readonly subject: Subject;
  readonly mounts: Mounts;
  readonly domains: ReadonlyMap<number, string[]>;
}

export interface TranslatedTask {
  readonly task: TaskInput;
  readonly services: NonNullable<GroupInput["Services"]>;
  readonly variables: readonly Variable[];
}

export function translateTask({ subject, mounts, domains }: Member, unit: Unit, jobID: string): TranslatedTask {
  const { key } = subject.context.target;
  const values = new Values(jobID, subject.name, key);
  // Files have variables of their own, so that a release that changes only the environment does not store them again.
  const contents = new Values(jobID, subject.name, key);
  const { owner } = unit;
  const isInHostNetwork = owner.service.network_mode === "host";
  const task = containerTask(subject, values);
  const labels = labelsOf(subject, values);
  const services = unit.runsOnce ? [] : serviceBlocks(subject, { domains, labels, isInHostNetwork }, values);
  const copies = mountCopies(mounts.copies, contents, values);
  const volumes = mounts.volumes.map((use) => ({ ...use, target: values.literal("path", use.target) }));
  const ofImage = imageFields(subject, unit.runsOnce);
  const Config = withoutEmpty<Record<string, unknown>>({
    ...task.Config,
    network_mode: isInHostNetwork ? "host" : undefined,
    labels: Object.fromEntries(labels.map(({ key: name, value }) => [name, value])),
    volumes: mounts.binds.map((bind) => values.literal("path", bind)),
    mount: [...mounts.blocks.map((block) => withHiddenOptions(block, values)), ...copies.mounts],
    copy_to_volumes: volumes.filter((use) => use.copies && !use.readOnly).map(({ target }) => target),
    create_directories: subject.image && emptyDirectoriesOf(mounts.copies, values),
    create_link: linksOf(mounts.copies, values),
    tmpfs: mounts.tmpfs.map((entry) => values.literal("path", entry)),
    end_on_success: (subject.image && !unit.runsOnce && endsOnSuccess(subject, unit)) || undefined,
    ...ofImage.Config,
  });
  const added = withoutEmpty<TaskInput>({
    Meta: ofImage.Meta,
    Templates: copies.templates,
    VolumeMounts: volumes.map(({ name, target, readOnly, selinux }) => ({
      Volume: name,
      Destination: target,
      ReadOnly: readOnly,
      ...(selinux && { SELinuxLabel: selinux }),
    })),
    // It starts after the service whose network it has joined, as with Compose.
    Lifecycle: subject === owner ? undefined : { Hook: "poststart", Sidecar: true },
    Secrets: values.secretBlocks(),
  });
  return { task: { ...task, ...added, Config }, services, variables: [...values.variables(), ...contents.variables()] };
}

/** The options of a volume driver can hold the password of a file server. */
function withHiddenOptions(block: Mounts["blocks"][number], values: Values): object {
  const { driver, ...rest } = block;
  if (driver === undefined) return rest;
  return {
    ...rest,
    volume_options: { driver_config: { name: driver.name, options: hiddenMap("driver_opts", driver.options, values) } },
  };
}
