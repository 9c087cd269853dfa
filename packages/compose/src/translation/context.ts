import { createHash } from "node:crypto";

import { NS_PER_SECOND, parseDuration } from "@steppe/shared";
import { type ImageReport, type Input, isReservedName, type Task, type TaskGroup } from "@steppe/structs";

import type { KeyPath, LoadedProject } from "../model/load-project.js";
import { printable, type Report } from "../model/problems.js";
import type { Project, Service } from "../model/project.js";

export type GroupInput = Input<TaskGroup>;
export type TaskInput = Input<Task>;
export type ConstraintInput = NonNullable<GroupInput["Constraints"]>[number];

/** A volume that has no name in the file, with what identifies it after its service has been renamed. */
export interface AnonymousVolume {
  readonly service: string;
  /** Without its tag. */
  readonly image: string;
  readonly target: string;
  readonly volume: string;
}

export interface KnownImage extends Pick<ImageReport, "Volumes" | "Program" | "Healthcheck"> {
  readonly DataDirectory?: string | undefined;
  /** As the file wrote it. */
  readonly name: string;
  /** The driver's `image_digests`. */
  readonly digests: readonly string[];
}

/** What the jobs depend on besides the file. */
export interface Target {
  readonly namespace: string;
  /** The project's key for the hashes in the names of variables, without which they would help to guess passwords. */
  readonly key: string;
  /** The node that has the project's storage. */
  readonly nodeID: string;
  /** The IDs of the namespace's host volumes, by name. */
  readonly volumes: ReadonlyMap<string, string>;
  /** The anonymous volumes of the last run. */
  readonly anonymous?: readonly AnonymousVolume[];
  /** By task. */
  readonly images?: ReadonlyMap<string, KnownImage>;
  /** Whether the namespace may run containers without a memory limit. */
  readonly allowsUnlimitedMemory: boolean;
}

export interface Context {
  readonly loaded: LoadedProject;
  readonly project: Project;
  /** The absolute directory that relative paths start from. */
  readonly directory: string;
  readonly target: Target;
  readonly report: Report;
  /** Collects the anonymous volumes. */
  readonly anonymous: AnonymousVolume[];
}

/** One service, with messages that name it and the line of one of its keys. */
export class Subject {
  constructor(
    readonly context: Context,
    readonly name: string,
    readonly service: Service,
  ) {}

  refuse(path: KeyPath, message: string): void {
    this.context.report.refuse(this.#locate(path), `${printable(this.name)}: ${message}`);
  }

  warn(path: KeyPath, message: string): void {
    this.context.report.warn(this.#locate(path), `${printable(this.name)}: ${message}`);
  }

  isInterpolated(path: KeyPath): boolean {
    return this.context.loaded.isInterpolated(["services", this.name, ...path]);
  }

  get taskName(): string {
    return taskNameOf(this.name);
  }

  /** Undefined until a node has described the image. */
  get image(): KnownImage | undefined {
    return this.context.target.images?.get(this.taskName);
  }

  get replicas(): number {
    return this.service.deploy?.replicas ?? this.service.scale ?? 1;
  }

  #locate(path: KeyPath): ReturnType<LoadedProject["locate"]> {
    return this.context.loaded.locate(["services", this.name, ...path]);
  }
}

/** A task's name is a directory's name beside `alloc`, a key in stored rows, and the start of a container's name. */
export const taskNameOf = (service: string): string =>
  /^[a-z0-9]/i.test(service) && service !== "alloc" && !isReservedName(service) ? service : `service-${service}`;

export const seconds = (count: number): number => count * NS_PER_SECOND;

export const durationNs = (text: string | undefined, defaultSeconds: number): number =>
  parseDuration(text ?? "") ?? seconds(defaultSeconds);

export const digest = (text: string, characters: number): string =>
  createHash("sha256").update(text).digest("hex").slice(0, characters);

/** A name of letters, digits, `_` and `-`. If it had to be changed, a hash keeps it apart from similar ones. */
export function safeName(text: string, lengthMax: number): string {
  const safe = text.replace(/[^\w-]/g, "-");
  return safe === text && safe.length <= lengthMax ? safe : `${safe.slice(0, lengthMax - 7)}-${digest(text, 6)}`;
}

/** Leaves out what is unset or empty, so that a job has only what its file says. */
export function withoutEmpty<T extends object>(object: { [Key in keyof T]: T[Key] | undefined }): T {
  const isEmpty = (value: unknown): boolean =>
    value === undefined || value === "" || (typeof value === "object" && Object.keys(value ?? {}).length === 0);
  return Object.fromEntries(Object.entries(object).filter(([, value]) => !isEmpty(value))) as T;
}
