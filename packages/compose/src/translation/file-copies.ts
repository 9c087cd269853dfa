// Files of the project, `secrets` and `configs`: a copy in variables, which templates write into the task's directory.
import { createHash } from "node:crypto";
import { posix } from "node:path";

import type { Task } from "@steppe/structs";

import { quoted } from "../model/problems.js";
import type { FileDefinition } from "../model/project.js";
import { type Subject, type TaskInput, withoutEmpty } from "./context.js";
import { type LocalFile, type LocalTree, readLocalPath } from "./local-files.js";
import type { MountedFiles } from "./start-files.js";
import { revealed, type Values, type Variable } from "./values.js";

export interface FileCopy extends LocalTree {
  readonly target: string;
  readonly readOnly: boolean;
  /** It is read-only because the service is built from it. */
  readonly isCode?: boolean;
  readonly mode?: string | undefined;
  readonly uid?: string | undefined;
  readonly gid?: string | undefined;
}

type Template = NonNullable<TaskInput["Templates"]>[number];

/** The service's `secrets` and `configs`. */
export function declaredFiles(subject: Subject): FileCopy[] {
  return (["secrets", "configs"] as const).flatMap((section) =>
    (subject.service[section] ?? []).flatMap(({ source, target = source, mode, uid, gid }, index) => {
      const definition = subject.context.project[section]?.[source];
      const files = definition && contentOf(definition);
      if (typeof files === "string") subject.refuse([section, index], `${quoted(source)} of \`${section}\` ${files}`);
      if (typeof files !== "object") return [];
      const path = posix.resolve(section === "secrets" ? "/run/secrets" : "/", target);
      return [{ target: path, files, readOnly: true, mode: mode ?? "0444", uid, gid }];
    }),
  );
}

/** The files, or why there are none. */
function contentOf({ external, file, environment, content }: FileDefinition): readonly LocalFile[] | string {
  if (external) return "is external, which Steppe cannot read. Give it a `file` or an `environment`.";
  if (file === undefined) {
    if (content === undefined && environment !== undefined) return `needs the variable ${quoted(environment)}. Set it.`;
    return [{ path: "", content: Buffer.from(content ?? ""), isExecutable: false }];
  }
  const found = readLocalPath(file);
  if (found.kind === "absent") return `needs the file ${quoted(file)}. Create it.`;
  return found.kind === "unusable" ? `cannot be copied: ${found.reason}.` : found.files;
}

/** `contents` takes the files, and `values` the paths that need it. */
export function mountCopies(
  copies: readonly FileCopy[],
  contents: Values,
  values: Values,
): { templates: Template[]; mounts: object[] } {
  const stored = copies.flatMap((copy, index) =>
    copy.files.map((file) => {
      const pieces = contents.store(
        `file${posix.join(copy.target, file.path)}`.replaceAll("/", "."),
        file.content.toString("base64"),
      );
      return { copy, file, pieces, destination: posix.join(sourceOf(copy, index), file.path) };
    }),
  );
  const variables = contents.variables();
  const templates = stored.map(({ copy, file, pieces, destination }) => {
    const parts = pieces.map(
      ({ variable, item }) => `{{ (index (nomadVar "${variables[variable]?.path}") "${item}").Value | base64Decode }}`,
    );
    return withoutEmpty<Template>({
      DestPath: values.literal("path", destination),
      EmbeddedTmpl: parts.join("") || '{{ "" }}',
      ChangeMode: "noop",
      Perms: copy.mode ?? file.access?.mode ?? (file.isExecutable ? "0755" : "0644"),
      Uid: copy.uid === undefined ? file.access?.uid : Number(copy.uid) || 0,
      Gid: copy.gid === undefined ? file.access?.gid : Number(copy.gid) || 0,
    });
  });
  const mounts = copies.map((copy, index) => ({
    type: "bind",
    source: sourceOf(copy, index),
    target: values.literal("path", copy.target),
    readonly: copy.readOnly,
  }));
  return { templates, mounts };
}

export const mountedFiles = (copies: readonly FileCopy[]): MountedFiles =>
  new Map(copies.flatMap(({ target, files }) => files.map(({ path, content }) => [posix.join(target, path), content])));

/** Undoes `mountCopies` for a task that is registered. */
export function registeredFiles(task: Task, variables: readonly Variable[]): MountedFiles {
  const mounts = (task.Config?.["mount"] ?? []) as Partial<Record<"source" | "target", string>>[];
  const files = new Map<string, Buffer>();
  for (const { DestPath, EmbeddedTmpl } of task.Templates ?? []) {
    const destination = revealed(DestPath, task, variables);
    const { source, target } = mounts.find((mount) => `${destination}/`.startsWith(`${mount.source}/`)) ?? {};
    if (source === undefined || target === undefined) continue;
    const pieces = [...EmbeddedTmpl.matchAll(/\(nomadVar "([^"]+)"\) "([^"]+)"/g)].map(
      ([, path, item = ""]) => variables.find((variable) => variable.path === path)?.items[item] ?? "",
    );
    const path = posix.join(revealed(target, task, variables), destination.slice(source.length));
    files.set(path, Buffer.from(pieces.join(""), "base64"));
  }
  return files;
}

/** The paths in the task's directory that no template creates. */
export const emptyDirectoriesOf = (copies: readonly FileCopy[], values: Values): string[] =>
  copies.flatMap((copy, index) =>
    (copy.emptyDirectories ?? []).map((path) => values.literal("path", posix.join(sourceOf(copy, index), path))),
  );

/** The `create_link` blocks of the driver. */
export const linksOf = (copies: readonly FileCopy[], values: Values): object[] =>
  copies.flatMap((copy, index) =>
    (copy.links ?? []).map(({ path, target }) => ({
      path: values.literal("path", posix.join(sourceOf(copy, index), path)),
      target: values.literal("path", target),
    })),
  );

/** The directory `secrets` is in memory and is never served, but programs cannot be run from it. */
function sourceOf({ files, links = [], emptyDirectories, mode = "0" }: FileCopy, index: number): string {
  const [first] = files;
  const isPlainFile = first?.path === "" && !first.isExecutable && (Number.parseInt(mode, 8) & 0o111) === 0;
  if (isPlainFile) return `secrets/mounts/${index}`;
  if (!first?.access && links.length === 0) return `local/mounts/${index}`;
  // A sticky disk passes `local` on to the next version, which must not find the files and links that it has lost.
  const entries = JSON.stringify([files.map(({ path }) => path), links, emptyDirectories]);
  return `local/mounts/${index}-${createHash("sha256").update(entries).digest("hex").slice(0, 8)}`;
}
