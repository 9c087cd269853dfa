import { type Fields, readText, selectFields } from "@steppe/structs/fields";

import type { Column } from "./table.js";

/** The list columns of a field table. The name is omitted, because each page renders it differently. */
export const listColumns = (fields: Fields): Column<object>[] =>
  selectFields(fields, "heading")
    .filter(({ name }) => name !== "Name")
    .map(({ name, heading }) => ({
      title: heading,
      width: "minmax(120px, 2fr)",
      render: (row) => <span class="muted">{readText(row, name)}</span>,
      wideOnly: true,
    }));

interface FieldInputsProps<Row> {
  readonly fields: Fields;
  readonly row: Row;
  readonly onChange: (change: (row: Row) => Row) => void;
}

/** An input for each editable field. The row's other fields stay unchanged. */
export function FieldInputs<Row extends object>({ fields, row, onChange }: FieldInputsProps<Row>) {
  return selectFields(fields, "help").map(({ name, heading = name, charactersMax }) => (
    <label key={name} class="field">
      {heading}
      <input
        value={readText(row, name)}
        maxLength={charactersMax}
        onInput={({ currentTarget: { value } }) => onChange((before) => ({ ...before, [name]: value }))}
      />
    </label>
  ));
}
