import type { Node } from "@steppe/structs";

const FAILURE_LENGTH_MAX = 300;

export interface OwnRow {
  readonly node: () => Node;
  readonly changeNode: (row: Node) => void;
}

/** The servers' list of problems reads such an attribute. It keeps the first reason, because each change is a write. */
export function reportFailure({ node, changeNode }: OwnRow, key: string, reason: string | undefined): void {
  const row = node();
  if ((reason !== undefined) === key in row.Attributes) return;
  const attributes = Object.entries(row.Attributes).filter(([name]) => name !== key);
  if (reason !== undefined) attributes.push([key, reason.slice(0, FAILURE_LENGTH_MAX)]);
  changeNode({ ...row, Attributes: Object.fromEntries(attributes) });
}
