import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";

import type { RowOf } from "@steppe/api";
import {
  type BuiltImage,
  type KnownImage,
  type LoadedProject,
  type LoadOptions,
  loadProject,
  NO_NODE,
  type Problem,
  type ProjectState,
  type ReleaseOptions,
  type Risk,
  RISKS,
  selectedServices,
  selectServices,
  type Storage,
  type Target,
  translateProject,
  type Translation,
  type Wanted,
  withBuiltImages,
} from "@steppe/compose";
import { errorMessage, StatusError } from "@steppe/shared";
import { UNLIMITED_MEMORY_REFUSAL } from "@steppe/structs";

import type { Connection } from "../../connection.js";
import { errors } from "../../errors.js";
import { readFile } from "../../file.js";
import type { Invocation } from "../../invocation.js";
import { statePath } from "../../objects/project-jobs.js";
import { isUrl } from "../jobs/download.js";
import { unreadDefaults, unreadVariants } from "./unread-files.js";

export interface Selection {
  readonly services: readonly string[];
  readonly withDependencies: boolean;
}

/** A Compose file, with what its translation needs to know of the cluster. */
export class Project {
  readonly name: string;
  readonly namespace: string;
  readonly directory: string;
  state: ProjectState = {};
  /** The namespace's host volumes. */
  volumes: readonly RowOf<"listVolumes">[] = [];
  nodeID = NO_NODE;
  /** By task. `chooseImages` sets them. */
  images: ReadonlyMap<string, KnownImage> = new Map();
  /** By service. `buildImages` sets them. */
  built: ReadonlyMap<string, BuiltImage> = new Map();
  /** The services to release, if not all. */
  selected: readonly string[] | undefined;
  /** The key of a project that has none yet. */
  readonly #newKey = randomBytes(32).toString("base64");
  #allowsUnlimitedMemory = true;
  readonly #loadOptions: LoadOptions;
  readonly #loaded: LoadedProject;
  readonly #options: ReleaseOptions;

  /** The profiles of `services` are active too. */
  constructor(
    readonly invocation: Invocation,
    services: readonly string[] = [],
  ) {
    const { api } = invocation;
    const options = (this.#loadOptions = loadOptionsOf(invocation));
    this.directory = options.directory;
    this.#loaded = loadProject({ ...options, services });
    const named = invocation.args.map((each) => resolve(each));
    this.#warnOfUnread(unreadDefaults(options));
    const { isNamedAfterDirectory } = this.#loaded;
    this.#options = { ...optionsOf(invocation), isNamedAfterDirectory, files: named.map(pathInRepository) };
    this.name = this.#loaded.project.name;
    this.namespace = api.namespace ??= "default";
  }

  #warnOfUnread(files: readonly string[]): void {
    for (const file of files)
      this.invocation.note(`Warning: ${file} is not read. To use it, name it after ${this.#loadOptions.file}.`);
  }

  /** For a project without a record of its files: a new one, or one without storage that was purged. */
  mentionVariants(): void {
    if (this.state.files === undefined) this.#warnOfUnread(unreadVariants(this.#loadOptions));
  }

  hasService(name: string): boolean {
    return Object.hasOwn(this.#loaded.project.services, name);
  }

  select({ services, withDependencies }: Selection): void {
    const unknown = services.find((name) => !this.hasService(name));
    const known = Object.keys(this.model.services).join(", ");
    // A service with a problem is not in the model, and `check` reports that problem.
    if (unknown !== undefined && this.#loaded.problems.length === 0)
      throw errors.invalid({ reason: `the file has no service "${unknown}". It has: ${known}` });
    this.selected = selectedServices(this.model, services, withDependencies);
  }

  get model(): LoadedProject["project"] {
    return this.#loaded.project;
  }

  get #key(): string {
    return this.state.key ?? this.#newKey;
  }

  /** @throws with all of the file's problems */
  wanted(): Wanted {
    const { namespace, nodeID } = this;
    return { translation: this.translate(), namespace, nodeID, key: this.#key, options: this.#options };
  }

  /**
   * Reads the cluster, and prints the file's warnings. Resolves with the error if the cluster cannot be read.
   * @throws with all of the file's problems
   */
  async check(): Promise<{ error: unknown } | undefined> {
    const failure =
      this.#loaded.problems.length > 0 ? undefined : await this.read().catch((error: unknown) => ({ error }));
    for (const warning of this.#translate().warnings) this.invocation.note(`Warning: ${problemLine(warning)}`);
    this.translate();
    return failure ?? undefined;
  }

  async read(): Promise<void> {
    const { api } = this.invocation;
    const variable = await api.find("getVariable", { path: statePath(this.name) }).catch((error: unknown) => {
      throw withPolicyHint(api, error, this.name);
    });
    this.state = variable?.Items ?? {};
    this.#allowsUnlimitedMemory = await allowsUnlimitedMemory(this.invocation, this.name);
    await this.readVolumes();
  }

  async readVolumes(): Promise<void> {
    this.volumes = await this.invocation.api.request("listVolumes", { query: { type: "host" } });
  }

  /** @throws with all of the file's problems */
  translate(): Translation {
    const translation = this.#translate();
    const { problems } = translation;
    if (problems.length === 0) return this.selected ? selectServices(translation, this.selected) : translation;
    const count = problems.length === 1 ? "a problem" : `${problems.length} problems`;
    throw errors.invalid({ reason: [`the Compose file has ${count}:`, ...problems.map(problemLine)].join("\n") });
  }

  #translate(): Translation {
    const target: Target = {
      namespace: this.namespace,
      key: this.#key,
      nodeID: this.nodeID,
      volumes: new Map(this.volumes.map(({ Name, ID }) => [Name, ID])),
      anonymous: JSON.parse(this.state.anonymous ?? "[]") as Storage["anonymous"],
      images: this.images,
      allowsUnlimitedMemory: this.#allowsUnlimitedMemory,
    };
    return translateProject(withBuiltImages(this.#loaded, this.built), this.directory, target);
  }
}

/** The path from the top of the file's Git checkout, which is the same for every colleague. Outside one, it stays. */
function pathInRepository(file: string): string {
  for (let directory = dirname(file); ; directory = dirname(directory)) {
    if (existsSync(join(directory, ".git"))) return relative(directory, file);
    if (directory === dirname(directory)) return file;
  }
}

/** A team's token cannot read quotas and node pools, so the servers are asked with the plan of a small job. */
export function allowsUnlimitedMemory({ api }: Invocation, project: string): Promise<boolean> {
  const Tasks = [{ Name: "probe", Driver: "docker", Config: { image: "probe", memory_hard_limit: -1 } }];
  const Job = { ID: project, TaskGroups: [{ Name: "probe", Count: 0, Tasks }] };
  // Any other refusal comes again for the project's own jobs.
  return api.request("planJob", { id: Job.ID, body: { Job } }).then(
    () => true,
    (error: unknown) => {
      if (!(error instanceof StatusError)) throw error;
      return !error.message.includes(UNLIMITED_MEMORY_REFUSAL);
    },
  );
}

/** The arguments are the files. */
export function loadOptionsOf(invocation: Invocation): LoadOptions {
  const { args, flags } = invocation;
  const file = invocation.arg(0);
  if (args.some(isUrl)) throw errors.invalid({ reason: "a Compose file reads files beside it: download it first" });
  return {
    content: readFile(file),
    file,
    overrides: args.slice(1).map((each) => ({ content: readFile(each), file: each })),
    directory: dirname(resolve(file)),
    environment: process.env,
    envFiles: flags.list("env-file").map((path) => resolve(path)),
    profiles: flags.list("profile"),
    projectName: flags.text("project-name"),
  };
}

function optionsOf({ flags }: Invocation): ReleaseOptions {
  const allows = flags.list("allow").flatMap((text) => text.split(",")) as Risk[];
  const value = allows.find((risk) => !RISKS.includes(risk));
  if (value !== undefined) throw errors.flagValue({ flag: "allow", expected: `one of ${RISKS.join(", ")}`, value });
  return {
    allows,
    detaches: flags.switch("detach"),
    waits: flags.switch("wait"),
    checkIndex: flags.number("check-index"),
    preservesCounts: flags.switch("preserve-counts"),
    preservesResources: flags.switch("preserve-resources"),
  };
}

export const problemLine = ({ file, line, message }: Problem): string => `${file}:${line}: ${message}`;

export function withPolicyHint(api: Connection, error: unknown, project: string): unknown {
  if (!(error instanceof StatusError) || error.statusCode !== 403) return error;
  const rule = `variables { path "nomad/jobs/${project}*" { capabilities = ["write", "read", "destroy"] } }`;
  // A wider policy would let a pipeline for staging release into `default`.
  const advice =
    api.settings.values.namespace === undefined
      ? "No namespace was chosen: if the project is in another one, give -namespace to this command or to `steppe context add`. Otherwise"
      : "For a Compose file,";
  const reason = `${errorMessage(error)}. ${advice} add to the policy's rule for "${api.namespace ?? "default"}": ${rule}`;
  return errors.invalid({ reason }, error);
}
