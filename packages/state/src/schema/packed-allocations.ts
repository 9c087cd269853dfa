// A restore sends allocations through the log in their compact form. That is a third of their JSON, and no server has
// to parse and encode their metrics and task states again.
import { sharedTemplate, type Template } from "../collections/encoded-texts.js";
import { jsonText } from "../collections/json-text.js";
import { compactAllocation, joinAllocation, splitAllocation } from "./compact-allocation.js";
import type { Allocation, RestorePart } from "./rows.js";

export const PACKED_ALLOCATIONS_LOG_VERSION = 8;

/** An allocation's ordinary fields, the position of its template, and the template's variables. */
type PackedRow = readonly [fields: Record<string, unknown>, template: number, variables: string];

/** `allocations` must be compact. */
export function packAllocations(allocations: readonly object[]): { rows: PackedRow[]; templates: Template[] } {
  const positions = new Map<Template, number>();
  const rows = allocations.map((allocation): PackedRow => {
    const { fields, template, variables } = splitAllocation(allocation);
    if (!positions.has(template)) positions.set(template, positions.size);
    return [fields, positions.get(template) as number, variables];
  });
  return { rows, templates: [...positions.keys()] };
}

/** Staged rows are compacted too. Otherwise a restore would need more memory than the state that it replaces. */
export function compactRestorePart(part: RestorePart): RestorePart {
  if (!("Rows" in part) || part.Table !== "allocations") return part;
  if (!part.Templates) return { ...part, Rows: part.Rows.map((staged) => compactAllocation(staged as Allocation)) };
  const templates = part.Templates.map(sharedTemplate);
  const Rows = (part.Rows as PackedRow[]).map(([fields, position, variables]) =>
    joinAllocation(fields, { template: templates[position] as Template, variables }),
  );
  return { ...part, Rows, Templates: [] };
}

/** A part that has arrived packed is stored packed. An older server may still have to read any other part. */
export function restorePartText(part: RestorePart): string {
  if (!("Templates" in part)) return jsonText(part);
  const { rows, templates } = packAllocations(part.Rows);
  return jsonText({ ...part, Rows: rows, Templates: templates });
}
