import { existsSync } from "node:fs";
import { lstat, mkdir, readFile, realpath } from "node:fs/promises";
import * as path from "node:path";

import { boundPaths } from "@steppe/drivers";
import { assertResolvesInside, assertRealPathInside, joinInside, readRegularFile, writeTaskFile } from "@steppe/linux";
import { writeDurably } from "@steppe/shared/small-file";
import { decodeText } from "@steppe/shared/text";
import { runsContainers, type Template } from "@steppe/structs";
import { bytesOf, textOfBytes } from "@steppe/template";

import { SECRET_DIRECTORIES } from "../../directory/allocation-directory.js";
import { resolveJobPath } from "../../directory/job-path.js";
import { errors } from "../../errors/index.js";
import type { TaskContext } from "../hook.js";

const SOURCE_BYTES_MAX = 4 * 1024 * 1024;
const RENDERED_BYTES_MAX = 64 * 1024 * 1024;

type FileContext = Pick<TaskContext, "directories" | "directory" | "isolated" | "task" | "group" | "environment">;

export type TemplateStorage = Pick<TemplateFiles, "source" | "current" | "exists" | "write" | "readable">;

/** The files that a task's templates read and write. The templates' paths are interpolated already. */
export class TemplateFiles {
  readonly #context: FileContext;
  readonly #root: string;

  constructor(context: FileContext) {
    this.#context = context;
    this.#root = path.dirname(context.directories.shared);
  }

  /** The file `copy` stands in for a source that the task has deleted, or that the template has rendered over. */
  async source(template: Template, copy: string): Promise<string> {
    if (template.EmbeddedTmpl) return bounded(template.EmbeddedTmpl);
    const file = this.#resolve(template.SourcePath);
    const isGone = !existsSync(file) || file === this.#resolve(template.DestPath);
    if (isGone && existsSync(copy)) return JSON.parse(await readFile(copy, "utf8")) as string;
    const source = bounded(await this.#readSource(template));
    if (await this.#isSecret(file)) return source;
    await mkdir(path.dirname(copy), { recursive: true, mode: 0o700 });
    await writeDurably(copy, JSON.stringify(source));
    return source;
  }

  /** What the destination has now. Undefined unless it is a regular file inside the allocation, and not too large. */
  async current({ DestPath }: Template, bytesMax = RENDERED_BYTES_MAX): Promise<string | undefined> {
    const file = this.#resolve(DestPath);
    try {
      if (!(await lstat(file)).isFile()) return undefined;
      await assertRealPathInside(this.#root, file);
      return textOfBytes(await readRegularFile(file, bytesMax));
    } catch {
      return undefined;
    }
  }

  exists({ DestPath }: Template): boolean {
    return existsSync(this.#resolve(DestPath));
  }

  write({ DestPath, Perms, Once, Uid: uid, Gid: gid }: Template, text: string): Promise<void> {
    const isOwned = (uid ?? -1) >= 0 || (gid ?? -1) >= 0;
    return writeTaskFile({
      root: this.#root,
      path: this.#resolve(DestPath),
      inPlace: this.#isMounted(this.#resolve(DestPath)),
      isDurable: Once,
      content: bytesOf(text),
      mode: Number.parseInt(Perms || "0644", 8) & 0o7777,
      owner: isOwned ? { uid: Math.max(0, uid ?? 0), gid: Math.max(0, gid ?? 0) } : undefined,
    });
  }

  /** Resolves a path for the synchronous function `file`. A task's symlink must not lead outside its allocation. */
  readable(name: string): string {
    const file = joinInside(this.#context.directories.task, name);
    assertResolvesInside(this.#root, file);
    return file;
  }

  async #readSource({ SourcePath, Envvars }: Template): Promise<string> {
    const file = this.#resolve(SourcePath);
    if (!existsSync(file))
      throw errors.templateFailed({ reason: `its source ${SourcePath} is not in the allocation directory` });
    await assertRealPathInside(this.#root, file);
    // A source in UTF-16 has two bytes for each character.
    const bytes = await readRegularFile(file, 2 * SOURCE_BYTES_MAX + 2);
    return Envvars ? decodeText(bytes, SourcePath) : textOfBytes(bytes);
  }

  async #isSecret(file: string): Promise<boolean> {
    const [, directory = ""] = path.relative(await realpath(this.#root), await realpath(file)).split(path.sep);
    return SECRET_DIRECTORIES.includes(directory);
  }

  /** Whether a container of the group mounts this single file. */
  #isMounted(file: string): boolean {
    const { group, directory, environment } = this.#context;
    return group.Tasks.filter(({ Driver }) => runsContainers(Driver)).some(({ Name, Config }) =>
      boundPaths(
        environment.interpolateValue(Config ?? {}) as Record<string, unknown>,
        directory.task(Name).task,
      ).includes(file),
    );
  }

  #resolve(name: string): string {
    return resolveJobPath(this.#context, name);
  }
}

function bounded(source: string): string {
  if (source.length > SOURCE_BYTES_MAX) throw errors.templateFailed({ reason: "its source is too long" });
  return source;
}
