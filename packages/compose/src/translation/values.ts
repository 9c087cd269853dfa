import { createHmac } from "node:crypto";

import { jobValuesPrefix, type Task } from "@steppe/structs";

import { safeName, type TaskInput } from "./context.js";

/** A variable that a job reads. Its path follows from its items, so it never changes. */
export interface Variable {
  readonly path: string;
  readonly items: Readonly<Record<string, string>>;
}

/** A part of a stored text: an item of the variable with that index. */
export interface Piece {
  readonly variable: number;
  readonly item: string;
}

const VARIABLE_BYTES_MAX = 64 * 1024;
/** A piece fits into a variable, at four bytes for each character. It never ends within a surrogate pair. */
const PIECE = /[^]{1,15000}/gu;
const ITEM_CHARACTERS_MAX = 200;
const HASH_CHARACTERS = 16;

/** Words that mark a key, a flag or a command line as one that may hold a password. */
const CREDENTIAL = /pass|pwd|secret|token|key|auth|credential|:\/\/[^\s/]*:[^\s/]*@/i;

export const mayHoldPassword = (text: string): boolean => CREDENTIAL.test(text);

/** The texts of one task that stay out of its job, in as few variables as they fit into. */
export class Values {
  readonly #variables: { items: Map<string, string>; bytes: number }[] = [];
  readonly #names = new Set<string>();

  constructor(
    private readonly jobID: string,
    private readonly owner: string,
    private readonly key: string,
    private readonly block = "values",
  ) {}

  /** `name` tells the reader of the job and of a plan what the text is, such as `environment.DATABASE_URL`. */
  store(name: string, text: string): Piece[] {
    return (text.match(PIECE) ?? []).map((piece) => {
      const item = this.#freeName(name.replace(/[^\w.-]/g, "_").slice(0, ITEM_CHARACTERS_MAX));
      const bytes = item.length + Buffer.byteLength(piece);
      let last = this.#variables.at(-1);
      if (!last || last.bytes + bytes > VARIABLE_BYTES_MAX)
        this.#variables.push((last = { items: new Map(), bytes: 0 }));
      last.items.set(item, piece);
      last.bytes += bytes;
      return { variable: this.#variables.length - 1, item };
    });
  }

  /** A reference that the node replaces with the text. The node does not look into the result again. */
  hide(name: string, text: string): string {
    return this.store(name, text)
      .map(({ variable, item }) => `\${secret.${blockName(this.block, variable)}.${item}}`)
      .join("");
  }

  /** The text itself, unless the node would take a part of it for a reference, which no escape prevents. */
  literal(name: string, text: string): string {
    return text.includes("${") ? this.hide(name, text) : text;
  }

  /** Call this and `secretBlocks` when all texts have been stored. */
  variables(): Variable[] {
    const prefix = `${jobValuesPrefix(this.jobID)}${safeName(this.owner, 24)}-`;
    return this.#variables.map(({ items }) => variableOf(prefix, Object.fromEntries(items), this.key));
  }

  secretBlocks(): NonNullable<TaskInput["Secrets"]> {
    return this.variables().map(({ path }, index) => ({
      Name: blockName(this.block, index),
      Provider: "nomad",
      Path: path,
    }));
  }

  #freeName(wanted: string): string {
    let name = wanted;
    for (let count = 2; this.#names.has(name); count++) name = `${wanted}.${count}`;
    this.#names.add(name);
    return name;
  }
}

function variableOf(prefix: string, items: Variable["items"], key: string): Variable {
  const hash = createHmac("sha256", key)
    .update(JSON.stringify(Object.entries(items).sort()))
    .digest("hex");
  return { path: prefix + hash.slice(0, HASH_CHARACTERS), items };
}

/** The variable that its task would have with other texts in these items. Undefined if they do not fit. */
export function withItems(variable: Variable, replaced: Variable["items"], key: string): Variable | undefined {
  const items = { ...variable.items, ...replaced };
  const fits = Buffer.byteLength(Object.entries(items).flat().join("")) <= VARIABLE_BYTES_MAX;
  return fits ? variableOf(variable.path.slice(0, -HASH_CHARACTERS), items, key) : undefined;
}

/** The variables that a task, or any other part of a job, reads. */
export const variablePathsOf = (part: unknown): string[] => [
  ...new Set(JSON.stringify(part).match(/nomad\/jobs\/[\w-]+\/~values\/[\w-]+/g)),
];

const blockName = (first: string, index: number): string => (index === 0 ? first : `${first}${index + 1}`);

/** Undoes `Values.hide` in a text of the task. A reference to a variable that is not given stays. */
export const revealed = (text: string, { Secrets }: Task, variables: readonly Variable[]): string =>
  text.replace(/\$\{secret\.(\w+)\.([\w.-]+)\}/g, (reference, block: string, item: string) => {
    const path = Secrets?.find(({ Name }) => Name === block)?.Path;
    return variables.find((variable) => variable.path === path)?.items[item] ?? reference;
  });
