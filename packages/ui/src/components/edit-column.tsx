import { IfAllowed } from "./if-allowed.js";
import type { Column } from "./table.js";

interface EditColumnProps<Row> {
  /** The API operation that changes a row. Users without permission for it see no buttons. */
  readonly operation: string;
  readonly edit: (row: Row) => void;
  readonly remove: (row: Row) => void;
  /** Rows that are built in have no buttons at all. */
  readonly isFixed?: (row: Row) => boolean;
  /** Rows that cannot be deleted have no button for it. */
  readonly isRemovable?: (row: Row) => boolean;
}

/** A table column with Edit and Delete buttons. */
export const editColumn = <Row extends { readonly Name: string }>({
  operation,
  edit,
  remove,
  isFixed = () => false,
  isRemovable = () => true,
}: EditColumnProps<Row>): Column<Row> => ({
  title: "Change",
  width: "150px",
  align: "end",
  render: (row) =>
    isFixed(row) ? null : (
      <IfAllowed do={operation}>
        <span class="row tight">
          <button type="button" aria-label={`Edit ${row.Name}`} onClick={() => edit(row)}>
            Edit
          </button>
          {isRemovable(row) && (
            <button type="button" class="danger" aria-label={`Delete ${row.Name}`} onClick={() => remove(row)}>
              Delete
            </button>
          )}
        </span>
      </IfAllowed>
    ),
});
