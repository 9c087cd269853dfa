import { basename, delimiter } from "node:path";

import { compareTexts } from "@steppe/shared";

import { checkDependencies, isActive } from "./dependencies.js";
import { type ReadFile, readFileOrPipe, readRegularFile } from "./files.js";
import { interpolateTree } from "./interpolation.js";
import { Budget } from "./limits.js";
import { FatalProblem, type Location, type Problem, Report } from "./problems.js";
import { ProjectFiles } from "./project-files.js";
import type { Project } from "./project.js";
import { RESOURCE_KINDS, usedResources } from "./resources.js";
import { checkService, completeService } from "./services.js";
import {
  childOf,
  derive,
  descend,
  type Entries,
  entriesOf,
  holdsInterpolation,
  itemsOf,
  type KeyPath,
  type Node,
  textOf,
  toPlain,
} from "./tree.js";
import { Variables } from "./variables.js";

export type { KeyPath };

export interface LoadOptions {
  /** The Compose file. Bytes may be UTF-8 or UTF-16. */
  readonly content: string | Uint8Array;
  /** The file's name in messages. */
  readonly file: string;
  /** Further files, each of which is merged over those before it. */
  readonly overrides?: readonly Pick<LoadOptions, "content" | "file">[];
  /** The absolute directory that relative paths start from, and that holds `.env`. */
  readonly directory: string;
  /** The variables of the process. They win over those of env files. */
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Absolute paths of the files that replace `.env`. Later ones win. */
  readonly envFiles?: readonly string[] | undefined;
  /** Replaces `COMPOSE_PROFILES`, unless it is empty. */
  readonly profiles?: readonly string[] | undefined;
  /** Services whose profiles are active too. */
  readonly services?: readonly string[] | undefined;
  /** Wins over `COMPOSE_PROJECT_NAME`, `name` and the directory's name. */
  readonly projectName?: string | undefined;
  /** Reads a file that the project names, or returns undefined if there is none. By default from the disk. */
  readonly readFile?: ReadFile;
}

export interface LoadedProject {
  /** With problems, this holds what could be read, so that the translator can add its own problems. */
  readonly project: Project;
  readonly problems: readonly Problem[];
  readonly warnings: readonly Problem[];
  /** Neither an option, a variable nor the file names the project. */
  readonly isNamedAfterDirectory: boolean;
  /** Where a part of the model is written. For a part that is not written, the nearest enclosing one that is. */
  locate(path: KeyPath): Location;
  /** Whether the value, or one within it, holds text from a variable or an env file. A default is no such text. */
  isInterpolated(path: KeyPath): boolean;
}

/** Reads a Compose file. Bad input gives problems, and never an exception. */
export function loadProject(options: LoadOptions): LoadedProject {
  const report = new Report();
  let root: Node = { file: options.file, line: 1, value: null };
  let project: Project = { name: "", services: Object.create(null) as Project["services"] };
  try {
    root = readProject(options, report);
    project = toPlain(root, new Budget("once all its values are filled in")) as Project;
  } catch (error) {
    if (!(error instanceof FatalProblem)) throw error;
    report.problems.push(error.problem);
  }
  const byPlace = (a: Problem, b: Problem): number => compareTexts(a.file, b.file) || a.line - b.line;
  return {
    project,
    problems: report.problems.toSorted(byPlace),
    warnings: report.warnings.toSorted(byPlace),
    isNamedAfterDirectory: childOf(root, "name")?.written === "",
    locate(path) {
      const { file, line } = descend(root, path).node;
      return { file, line };
    },
    isInterpolated(path) {
      const { node, isExact } = descend(root, path);
      return isExact && holdsInterpolation(node);
    },
  };
}

/** Reads only the project's name, so that a variable which the services need does not have to be set. */
export function loadProjectName(options: LoadOptions): { name: string; problems: readonly Problem[] } {
  const report = new Report();
  try {
    return { name: readHead(options, report).projectName, problems: report.problems };
  } catch (error) {
    if (!(error instanceof FatalProblem)) throw error;
    return { name: "", problems: [error.problem] };
  }
}

/** The files that `COMPOSE_FILE` names, in the process or in an env file. The loader reports an env file's problems. */
export function listedFiles(options: Omit<LoadOptions, "content" | "file">): string[] {
  try {
    // A pipe can be read only once.
    const variables = readVariables({ ...options, file: "", readFile: readRegularFile }, new Report());
    return (
      variables
        .lookUp("COMPOSE_FILE")
        ?.split(variables.lookUp("COMPOSE_PATH_SEPARATOR") || delimiter)
        .filter(Boolean) ?? []
    );
  } catch (error) {
    if (!(error instanceof FatalProblem)) throw error;
    return [];
  }
}

function readVariables(options: Omit<LoadOptions, "content">, report: Report): Variables {
  const { file, directory, environment, envFiles = [] } = options;
  const { readFile = (path) => (envFiles.includes(path) ? readFileOrPipe(path) : readRegularFile(path)) } = options;
  const variables = new Variables({ file, directory, environment, readFile }, report);
  variables.readProjectFiles(envFiles, { file, line: 1 });
  return variables;
}

interface Head extends Record<"givenName" | "projectName", string> {
  readonly files: ProjectFiles;
  readonly documents: Node[][];
  readonly variables: Variables;
}

function readHead(options: LoadOptions, report: Report): Head {
  const { file, directory } = options;
  const files = new ProjectFiles(report);
  const documents = [options, ...(options.overrides ?? [])].map((each) => files.parse(each.content, each.file));
  const variables = readVariables(options, report);
  const givenName = readName(options, documents.flat(), variables);
  const projectName = givenName || normalizeName(basename(directory));
  if (projectName === "")
    report.refuse({ file, line: 1 }, "The directory's name cannot be the project's. Add a line `name: NAME`.");
  variables.set("COMPOSE_PROJECT_NAME", projectName);
  return { files, documents, variables, givenName, projectName };
}

function readProject(options: LoadOptions, report: Report): Node {
  const { file } = options;
  const { files, documents, variables, givenName, projectName } = readHead(options, report);
  const root = files.read(documents, variables) ?? { file, line: 1, value: new Map<string, Node>() };
  const variablesOf = (kind: string, name: string): Variables => files.includedVariables(kind, name) ?? variables;
  const all = entriesOf(childOf(root, "services"));

  const profiles = activeProfiles(options, variables);
  for (const name of options.services ?? [])
    for (const profile of itemsOf(childOf(all.get(name), "profiles"))) profiles.add(textOf(profile));
  const services: Entries = new Map();
  for (const [name, service] of all) {
    if (service.isOmitted === true || !isActive(service, profiles)) continue;
    checkService(name, service, report);
    services.set(name, completeService(name, service, variablesOf("services", name)));
  }
  checkDependencies(services, all, report);

  const model = new Map(entriesOf(root));
  model.set("name", { ...derive(model.get("name") ?? root, projectName), written: givenName });
  model.set("services", derive(model.get("services") ?? root, services));
  for (const kind of RESOURCE_KINDS) {
    const used = usedResources(kind, entriesOf(model.get(kind)), services, { projectName, variablesOf, report });
    model.set(kind, { ...derive(model.get(kind) ?? root, used), isOmitted: used.size === 0 });
  }
  return derive(root, model);
}

const normalizeName = (name: string): string =>
  name
    .toLowerCase()
    .replace(/[^a-z\d_-]/g, "")
    .replace(/^[_-]+/, "");

/** The name from the option, the variable or the file. It is empty if none of them has one. */
function readName(options: LoadOptions, documents: Node[], variables: Variables): string {
  const given = options.projectName || variables.lookUp("COMPOSE_PROJECT_NAME");
  if (given) {
    const source = options.projectName ? "The project's name" : "COMPOSE_PROJECT_NAME";
    const rule = "must have only lowercase letters, digits, `-` and `_`, and begin with a letter or digit.";
    if (normalizeName(given) !== given) variables.report.refuse({ file: options.file, line: 1 }, `${source} ${rule}`);
    return normalizeName(given);
  }
  const node = documents.map((document) => childOf(document, "name")).findLast((name) => name !== undefined);
  const written = node?.printed === undefined ? textOf(node && interpolateTree(node, variables)) : node.written;
  return normalizeName(written ?? "");
}

function activeProfiles({ profiles = [] }: LoadOptions, variables: Variables): Set<string> {
  const names = profiles.length > 0 ? profiles : (variables.lookUp("COMPOSE_PROFILES")?.split(",") ?? []);
  return new Set(names.map((name) => name.trim()));
}
