// Reads the files of a project into one tree: those that the user names, and those of `include` and `extends`.
import { dirname } from "node:path";

import { decodeFile } from "./files.js";
import { inlineFilesAsConfigs } from "./inline-files.js";
import { interpolateTree } from "./interpolation.js";
import { Budget, FILES_MAX } from "./limits.js";
import { merge, resolveExtends } from "./merge.js";
import { FatalProblem, type Report } from "./problems.js";
import { composeFile } from "./schema.js";
import { childOf, derive, type Entries, entriesOf, itemsOf, type Node, shown, textOf } from "./tree.js";
import type { Variables } from "./variables.js";
import { readYaml } from "./yaml.js";

export class ProjectFiles {
  readonly #budget = new Budget("once its port ranges, commands and `extends` are expanded");
  /** Counts for all files together, each of which can multiply itself by aliases. */
  readonly #aliases = new Budget("once its aliases are expanded");
  /** By `KIND NAME`: the variables and the directory of what an included project declares. */
  readonly #included = new Map<string, Variables>();
  /** The names that mounts with `content` have got, which must differ between files. */
  readonly #inlineNames = new Set<string>();
  #count = 0;

  constructor(private readonly report: Report) {}

  /** The file's YAML documents. */
  parse(content: string | Uint8Array, file: string): Node[] {
    if (++this.#count > FILES_MAX)
      throw new FatalProblem({ file, line: 1 }, `A project reads at most ${FILES_MAX} Compose files.`);
    this.#budget.spend({ file, line: 1 }, 0, this.#count > 1 ? content.length : 0);
    return readYaml(decodeFile(content, file), file, this.report, this.#aliases);
  }

  /** Undefined for what the project's own files declare. */
  includedVariables(kind: string, name: string): Variables | undefined {
    return this.#included.get(`${kind} ${name}`);
  }

  /** Merges files, whose relative paths all start from the directory of `variables`. */
  read(files: readonly Node[][], variables: Variables, including: readonly string[] = []): Node | undefined {
    const bases = new Map<string, Entries | undefined>();
    const servicesIn = (path: Node): Entries | undefined => {
      if (!bases.has(textOf(path))) {
        const documents = this.#open(path, variables);
        const base = documents && this.#readDocuments(documents, variables, dirname(textOf(path)));
        bases.set(textOf(path), documents && entriesOf(childOf(base, "services")));
      }
      return bases.get(textOf(path));
    };
    const resolved = files.map((documents) => {
      const own = this.#readDocuments(documents, variables, variables.directory);
      const parts = itemsOf(childOf(own, "include")).map((entry) => this.#include(entry, variables, including));
      entriesOf(own).delete("include");
      const file = this.#mergeAll([...parts, own]);
      resolveExtends(entriesOf(childOf(file, "services")), { report: this.report, budget: this.#budget, servicesIn });
      return file;
    });
    return this.#mergeAll(resolved);
  }

  #mergeAll(trees: readonly (Node | undefined)[]): Node | undefined {
    return trees.reduce((base, next) => (next ? merge(base, next, this.#budget) : base), undefined);
  }

  #readDocuments(documents: readonly Node[], variables: Variables, directory: string): Node | undefined {
    const { report } = this;
    const context = {
      path: [],
      report,
      budget: this.#budget,
      resolvePath: (path: string) => variables.absolutePath(path, directory),
    };
    return this.#mergeAll(
      documents.map((document) => {
        refuseOtherFormats(document);
        return composeFile(
          interpolateTree(inlineFilesAsConfigs(document, report, this.#inlineNames), variables),
          context,
        );
      }),
    );
  }

  #open(path: Node, variables: Variables): Node[] | undefined {
    const subject = `The file ${shown(path, path.written)}`;
    const content = variables.contentOf({ path: textOf(path), at: path, subject, isRequired: true });
    return content === undefined ? undefined : this.parse(content, variables.nameOf(textOf(path)));
  }

  /** An included project has its own directory and `.env`. Only its services and resources are taken. */
  #include(entry: Node, outer: Variables, including: readonly string[]): Node | undefined {
    const paths = itemsOf(childOf(entry, "path"));
    const repeated = paths.find((path) => including.includes(textOf(path)));
    if (repeated)
      throw new FatalProblem(
        repeated,
        `${shown(repeated, repeated.written)} includes itself. Remove one \`include\` of the cycle.`,
      );
    const variables = outer.forIncluded(textOf(childOf(entry, "project_directory")) || dirname(textOf(paths[0])));
    variables.readProjectFiles(itemsOf(childOf(entry, "env_file")).map(textOf), entry);
    const root = this.read(
      paths.map((path) => this.#open(path, outer) ?? []),
      variables,
      [...including, ...paths.map(textOf)],
    );
    const sections = [...entriesOf(root)].filter(([key, { value }]) => value instanceof Map && !key.startsWith("x-"));
    for (const [kind, section] of sections)
      for (const name of entriesOf(section).keys())
        this.#included.set(`${kind} ${name}`, this.includedVariables(kind, name) ?? variables);
    return root && derive(root, new Map(sections));
  }
}

/** One problem says more than a list of unknown keys. */
function refuseOtherFormats(document: Node): void {
  const entries = entriesOf(document);
  if (entries.has("services")) return;
  if (entries.has("apiVersion") && entries.has("kind"))
    throw new FatalProblem(document, "This is a manifest of Kubernetes, not a Compose file.");
  const isService = ([key, node]: [string, Node]): boolean =>
    !key.startsWith("x-") && (childOf(node, "image") ?? childOf(node, "build")) !== undefined;
  if ([...entries].some(isService))
    throw new FatalProblem(
      document,
      "Compose no longer reads its first format. Indent the services under `services:`.",
    );
}
