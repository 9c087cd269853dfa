import { isAlias, isMap, isScalar, type ParsedNode, type Scalar, type YAMLMap } from "yaml";

import { type Budget, DEPTH_MAX } from "./limits.js";
import { FatalProblem, hint, type Location, quoted, type Report } from "./problems.js";
import { type Entries, type Node, textOf } from "./tree.js";
import { resolvePlainScalar } from "./yaml-scalars.js";
import { parseSyntax, type Syntax, tooDeep } from "./yaml-syntax.js";

const STANDARD_TAG = "tag:yaml.org,2002:";

/** Reads the documents of a file that are not empty, with aliases and merge keys resolved. */
export function readYaml(text: string, file: string, report: Report, budget: Budget): Node[] {
  const syntax = parseSyntax(text, file, report);
  const builder = new TreeBuilder(syntax, report, budget);
  return syntax.documents
    .map((document) => builder.build(document.contents, { file, line: 1 }, 0))
    .filter((document) => document.value !== null);
}

/** An anchor's value, and what each alias of it adds to the tree. */
interface Anchor {
  readonly node: Node;
  readonly values: number;
  readonly characters: number;
  readonly height: number;
}

class TreeBuilder {
  readonly #anchors = new Map<string, Anchor>();
  readonly #budget: Budget;
  /** The greatest depth within the node that is being built. */
  #deepest = 0;

  constructor(
    private readonly syntax: Syntax,
    private readonly report: Report,
    budget: Budget,
  ) {
    this.#budget = budget;
  }

  build(source: ParsedNode | null, parent: Location, depth: number): Node {
    if (source === null) return { ...parent, value: null };
    const at = this.syntax.locate(source.range[0]);
    if (isAlias(source)) return this.#alias(source.source, at, depth);
    const { values, characters } = this.#budget;
    const deepestOutside = this.#deepest;
    this.#deepest = depth;
    if (depth > DEPTH_MAX) throw tooDeep(at);
    let node: Node;
    if (isScalar(source)) node = scalarNode(source, at, this.syntax.text);
    else if (isMap(source)) node = { ...at, value: this.#entries(source, at, depth + 1) };
    else node = { ...at, value: source.items.map((item) => this.build(item, at, depth + 1)) };
    this.#budget.spend(at, 1, node.written?.length ?? 0);
    if (source.tag === "!reset") node = { ...at, value: null, isOmitted: true, isReplacement: true };
    if (source.tag === "!override") node = { ...node, isReplacement: true };
    if (source.anchor !== undefined) {
      const size = { values: this.#budget.values - values, characters: this.#budget.characters - characters };
      this.#anchors.set(source.anchor, { node, ...size, height: this.#deepest - depth });
    }
    this.#deepest = Math.max(this.#deepest, deepestOutside);
    return node;
  }

  #alias(name: string, at: Location, depth: number): Node {
    const anchor = this.#anchors.get(name);
    if (anchor === undefined) {
      const advice = hint(name, this.#anchors.keys(), "Put a text that begins with `*` in quotes.");
      throw new FatalProblem(at, `No anchor ${quoted(`&${name}`)} ends before this alias. ${advice}`);
    }
    this.#budget.spend(at, anchor.values, anchor.characters);
    this.#deepest = Math.max(this.#deepest, depth + anchor.height);
    if (this.#deepest > DEPTH_MAX) throw tooDeep(at);
    return anchor.node;
  }

  #entries(source: YAMLMap.Parsed, at: Location, depth: number): Entries {
    const entries: Entries = new Map();
    const merged: Node[] = [];
    for (const pair of source.items) {
      const key = this.build(pair.key, at, depth);
      const value = this.build(pair.value, key, depth);
      if (key.written === undefined) {
        this.report.refuse(key, "A key must be a text. Put a value that begins with `{` or `[` in quotes.");
      } else if (key.written === "<<" && isScalar(pair.key) && pair.key.type === "PLAIN") {
        if (merged.length > 0) this.report.warn(key, "Compose allows one `<<` in a map. Write `<<: [*a, *b]`.");
        for (const item of Array.isArray(value.value) ? value.value : [value]) {
          if (item.value instanceof Map) merged.push(item);
          else this.report.refuse(key, "`<<` takes the alias of a map, or a list of such aliases.");
        }
      } else {
        const earlier = entries.get(key.written);
        if (earlier === undefined) entries.set(key.written, { ...value, line: key.line });
        else this.report.refuse(key, `The key ${quoted(key.written)} is already in line ${earlier.line}. Remove one.`);
      }
    }
    for (const map of merged)
      for (const [key, value] of map.value as Entries) if (!entries.has(key)) entries.set(key, value);
    return entries;
  }
}

function scalarNode(source: Scalar.Parsed, at: Location, text: string): Node {
  // Unlike the library, Compose adds no line end to a block whose last line, at the end of the file, has none.
  const isUnterminated =
    source.type?.startsWith("BLOCK") && source.range[1] >= text.length && !/\n *$/.test(text.slice(-200));
  const written = isUnterminated ? String(source.value).replace(/\n$/, "") : String(source.value);
  const node = { ...at, written, value: written };
  const type = source.tag?.startsWith(STANDARD_TAG) === true ? source.tag.slice(STANDARD_TAG.length) : source.tag;
  if (type === "binary") return { ...node, value: Buffer.from(textOf(node), "base64").toString() };
  const isTyped = ["int", "float", "bool", "null", "timestamp"].includes(type ?? "");
  const isUntyped = source.type === "PLAIN" && (type === undefined || type === "!override");
  return isTyped || isUntyped ? { ...node, ...resolvePlainScalar(written) } : node;
}
