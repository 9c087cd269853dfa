import type { ValueNode } from "@humanwhocodes/momoa";

import type { Block, Body, Expression } from "./ast.js";
import { isJson, parseJsonTree } from "./json.js";
import { parseHcl } from "./parser.js";
import { describeRange, type Range } from "./source.js";

/**
 * Returns a key's source position, such as `agent.hcl:3,5-12`, for a caller that finds an invalid value after decoding.
 * `path` consists of block types, labels and attribute names. For a missing key, the position is that of the enclosing
 * block. The text must already have been decoded successfully.
 */
export function locateKey(text: string, filename: string, path: readonly string[]): string {
  if (!isJson(text)) return describeRange(inBody(parseHcl(text, filename, { hcl1: true }), path));
  const { source, document } = parseJsonTree(text, filename);
  const { start, end } = inJson(document.body, path).loc;
  return describeRange({ source, start: start.offset, end: end.offset });
}

const isSame = (left: string, right: string | undefined): boolean => left.toLowerCase() === right?.toLowerCase();

function inBody(body: Body, path: readonly string[]): Range {
  const [name, ...rest] = path;
  const attribute = [...body.attributes.values()].find((one) => isSame(one.name, name));
  if (attribute !== undefined) return inExpression(attribute.value, rest) ?? attribute.nameRange;
  // If a block repeats, the last one wins.
  const block = body.blocks.findLast((one) => isSame(one.type, name) && hasLabels(one, rest));
  if (block === undefined) return { ...body.range, end: body.range.start };
  const inside = rest.slice(block.labels.length);
  const found = inside.length === 0 ? undefined : inBody(block.body, inside);
  return found === undefined || found.start === found.end ? block.headRange : found;
}

const hasLabels = ({ labels }: Block, path: readonly string[]): boolean =>
  labels.every((label, index) => path[index] === undefined || label === path[index]);

function inExpression(value: Expression, [name, ...rest]: readonly string[]): Range | undefined {
  if (name === undefined || value.kind !== "object") return undefined;
  const item = value.items.find(({ key }) => key.kind === "literal" && String(key.value) === name);
  return item && (inExpression(item.value, rest) ?? item.key.range);
}

function inJson(node: ValueNode, path: readonly string[]): { loc: ValueNode["loc"] } {
  const [name, ...rest] = path;
  if (node.type === "Array") {
    const found = node.elements.map(({ value }) => inJson(value, path)).findLast((one) => one.loc !== node.loc);
    return found ?? node;
  }
  if (name === undefined || node.type !== "Object") return node;
  const member = node.members.findLast((one) => one.name.type === "String" && isSame(one.name.value, name));
  if (member === undefined) return node;
  return rest.length === 0 ? member.name : inJson(member.value, rest);
}
