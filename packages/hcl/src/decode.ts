import type { Block, Body } from "./ast.js";
import { fail } from "./errors.js";
import { EvaluationBudget, evaluate, rootOf, type Scope } from "./evaluate.js";
import { isJson, parseJson } from "./json.js";
import { parseHcl } from "./parser.js";
import { plainValue } from "./values.js";

/** The size limit for the input. Policies and agent configurations are far smaller. */
const DECODE_CHARACTERS_MAX = 4 * 1024 * 1024;

/**
 * Decodes a policy or an agent configuration into plain JSON. Attributes are evaluated without functions or variables.
 * A block becomes `{type: body}`, or `{type: {label: body}}` if it has labels. Blocks that repeat with the same type
 * and labels become a list of bodies. Input that starts with a bracket is parsed as JSON. Throws HclError (status 400).
 */
export function decodeHcl(text: string, filename: string): unknown {
  if (text.length > DECODE_CHARACTERS_MAX)
    fail(undefined, "Too large", `${filename} has more than ${DECODE_CHARACTERS_MAX} characters.`);
  if (isJson(text)) return parseJson(text, filename);
  return decodeBody(parseHcl(text, filename, { hcl1: true }), literalScope());
}

function literalScope(): Scope {
  return {
    lookup: () => undefined,
    functions: {},
    context: { nowMs: () => 0, renderTemplate: () => "" },
    budget: new EvaluationBudget(),
  };
}

function decodeBody(body: Body, scope: Scope): Record<string, unknown> {
  const result = new Map<string, unknown>();
  for (const [name, { value }] of body.attributes) {
    // A reference inside a string is kept as text for later interpolation. A bare word means missing quotes.
    if (rootOf(value).kind === "reference")
      fail(value.range, "Variables not allowed", "Expected a value; strings must be in double quotes.");
    result.set(name, plainValue(evaluate(value, scope)));
  }
  const byType = Map.groupBy(body.blocks, (block) => block.type);
  for (const [type, blocks] of byType) {
    const attribute = body.attributes.get(type);
    if (attribute !== undefined)
      fail(
        attribute.nameRange,
        "Attribute and block with the same name",
        `"${type}" is also a block; use either the attribute or the block.`,
      );
    result.set(type, decodeBlocks(blocks, 0, scope));
  }
  return Object.fromEntries(result);
}

/** Decodes blocks that share their type and their first `depth` labels. */
function decodeBlocks(blocks: readonly Block[], depth: number, scope: Scope): unknown {
  const [first] = blocks;
  const hasMoreLabels = (block: Block): boolean => block.labels.length > depth;
  const firstHasMoreLabels = first !== undefined && hasMoreLabels(first);
  const mismatched = blocks.find((block) => hasMoreLabels(block) !== firstHasMoreLabels);
  if (mismatched !== undefined)
    fail(
      mismatched.headRange,
      "Labels differ",
      `Blocks of the type "${mismatched.type}" must all have the same number of labels.`,
    );
  if (!firstHasMoreLabels) {
    const bodies = blocks.map((block) => decodeBody(block.body, scope));
    return bodies.length === 1 ? bodies[0] : bodies;
  }
  const byLabel = Map.groupBy(blocks, (block) => block.labels[depth] ?? "");
  return Object.fromEntries([...byLabel].map(([label, group]) => [label, decodeBlocks(group, depth + 1, scope)]));
}
