/** Places the services of a call graph in columns, so that calls run from left to right. */

export interface Edge {
  readonly Source: string;
  readonly Destination: string;
}

export interface Place {
  readonly column: number;
  /** The distance from the top, in rows. Columns are centred, so it can be a half. */
  readonly row: number;
}

export interface GraphLayout<E> {
  readonly places: ReadonlyMap<string, Place>;
  /** Each edge's places from left to right, one in every column that it touches. `isReversed`: it points left. */
  readonly routes: readonly { readonly edge: E; readonly places: readonly Place[]; readonly isReversed: boolean }[];
  readonly columns: number;
  readonly rows: number;
}

/** A service, or a gap that lets an edge pass through a column. */
interface Slot {
  readonly column: number;
  row: number;
  readonly left: Slot[];
  readonly right: Slot[];
}

const ORDERING_PASSES = 4;

/** Edges from a service to itself get no route. */
export function layOut<E extends Edge>(names: readonly string[], all: readonly E[]): GraphLayout<E> {
  const edges = all.filter(({ Source, Destination }) => Source !== Destination);
  const columnOf = assignColumns(names, edges);
  const columns: Slot[][] = [];
  const addSlot = (column: number): Slot => {
    const slot = { column, row: 0, left: [], right: [] };
    (columns[column] ??= []).push(slot);
    return slot;
  };
  const places = new Map(names.map((name) => [name, addSlot(columnOf.get(name) ?? 0)]));
  const routes = edges.flatMap((edge) => {
    const [from, to] = [places.get(edge.Source), places.get(edge.Destination)];
    if (from === undefined || to === undefined) return [];
    const isReversed = from.column > to.column;
    const [first, last] = isReversed ? [to, from] : [from, to];
    const slots = [first];
    for (let previous = first; previous !== last;) {
      const next = previous.column + 1 === last.column ? last : addSlot(previous.column + 1);
      previous.right.push(next);
      next.left.push(previous);
      slots.push((previous = next));
    }
    return { edge, places: slots, isReversed };
  });
  const rows = Math.max(0, ...columns.map((column) => column.length));
  orderRows(columns, rows);
  return { places, routes, columns: columns.length, rows };
}

/** A service's column is the length of the longest chain of callers. An edge that closes a cycle counts reversed. */
function assignColumns(names: readonly string[], edges: readonly Edge[]): Map<string, number> {
  const order: string[] = [];
  const visited = new Set<string>();
  const visit = (name: string): void => {
    if (visited.has(name)) return;
    visited.add(name);
    for (const edge of edges) if (edge.Source === name) visit(edge.Destination);
    order.unshift(name);
  };
  const uncalled = names.filter((name) => !edges.some(({ Destination }) => Destination === name));
  for (const name of [...uncalled, ...names]) visit(name);
  const columns = new Map<string, number>();
  for (const name of order) {
    const neighbours = edges.flatMap(({ Source, Destination }) =>
      Source === name ? Destination : Destination === name ? Source : [],
    );
    columns.set(name, Math.max(-1, ...neighbours.map((other) => columns.get(other) ?? -1)) + 1);
  }
  return columns;
}

/** Moves each slot towards the mean row of its neighbours, which removes most crossings. */
function orderRows(columns: readonly Slot[][], rows: number): void {
  const number = (column: Slot[]): void =>
    column.forEach((slot, position) => (slot.row = position + (rows - column.length) / 2));
  columns.forEach(number);
  for (let pass = 0; pass < ORDERING_PASSES; pass++) {
    const side = pass % 2 === 0 ? "left" : "right";
    const meanRow = (slot: Slot): number =>
      slot[side].length === 0 ? slot.row : slot[side].reduce((sum, { row }) => sum + row, 0) / slot[side].length;
    for (const column of side === "left" ? columns : [...columns].reverse())
      number(column.sort((a, b) => meanRow(a) - meanRow(b)));
  }
}
