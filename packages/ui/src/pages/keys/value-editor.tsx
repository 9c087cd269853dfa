import type { KeyValue } from "@steppe/structs";
import { useMemo, useRef } from "preact/hooks";

import { useAction } from "../../components/dialog.js";
import { Download } from "../../components/download.js";
import { Card } from "../../components/page.js";
import { Problem } from "../../components/states.js";
import { RequestError } from "../../data/failure.js";
import {
  base64Of,
  bytesOf,
  folderOf,
  fromEditableText,
  hexDump,
  toEditableText,
  VALUE_BYTES_MAX,
} from "../../data/key-value.js";
import { bytes } from "../../format.js";

/** The value in base64, and the flags as a decimal text. */
export type KeyContent = Pick<KeyValue, "Value" | "Flags">;

interface ValueEditorProps {
  readonly name: string;
  readonly content: KeyContent;
  readonly readOnly: boolean;
  readonly onChange: (content: KeyContent) => void;
  /** Ctrl-Enter. */
  readonly onSubmit: () => void;
}

const HEX_BYTES_MAX = 1024;

/** Edits a key's value and flags. A value that is not text can only be replaced by a file. */
export function ValueEditor({ name, content: { Value, Flags }, readOnly, onChange, onSubmit }: ValueEditorProps) {
  const value = useMemo(() => bytesOf(Value), [Value]);
  const editable = useMemo(() => toEditableText(value), [value]);
  const setValue = (next: Uint8Array): void => onChange({ Value: base64Of(next), Flags });
  return (
    <Card
      title="Value"
      actions={
        <span class="row">
          <span class="muted figures">{bytes(value.length)}</span>
          {value.length > 0 && (
            <Download name={name.slice(folderOf(name).length)} load={() => Promise.resolve(new Blob([value]))} />
          )}
          {!readOnly && <Upload onRead={setValue} />}
        </span>
      }
    >
      <div class="inside stack">
        {editable === undefined ? (
          <BinaryValue value={value} />
        ) : (
          <textarea
            class="key-value"
            aria-label="The key's value"
            spellcheck={false}
            autocapitalize="off"
            readOnly={readOnly}
            value={editable.text}
            onInput={(event) => setValue(fromEditableText({ ...editable, text: event.currentTarget.value }))}
            onKeyDown={({ key, ctrlKey, metaKey }) => key === "Enter" && (ctrlKey || metaKey) && onSubmit()}
          />
        )}
        <label class="field key-flags">
          Flags
          <input
            inputMode="numeric"
            required
            pattern="0|[1-9][0-9]{0,19}"
            readOnly={readOnly}
            value={Flags}
            onInput={(event) => onChange({ Value, Flags: event.currentTarget.value })}
          />
          <small>A number that only the key's clients interpret.</small>
        </label>
      </div>
    </Card>
  );
}

function BinaryValue({ value }: { value: Uint8Array }) {
  return (
    <>
      <p class="muted">
        This value is not plain text, so editing it here would damage it. Download it, or replace it with a file.
        {value.length > HEX_BYTES_MAX && " This is only its beginning."}
      </p>
      <ValuePreview label="The value in hexadecimal" value={value} />
    </>
  );
}

/** A value as text, or else its beginning in hexadecimal. */
export function ValuePreview({ label, value }: { label: string; value: Uint8Array }) {
  return (
    <pre class="key-value" tabIndex={0} role="region" aria-label={label}>
      {toEditableText(value)?.text ?? hexDump(value.subarray(0, HEX_BYTES_MAX))}
    </pre>
  );
}

function Upload({ onRead }: { onRead: (value: Uint8Array) => void }) {
  const input = useRef<HTMLInputElement>(null);
  const { failure, start } = useAction(async () => {
    const file = input.current?.files?.[0];
    if (input.current === null || file === undefined) return;
    // Without this, choosing the same file again would cause no event.
    input.current.value = "";
    if (file.size > VALUE_BYTES_MAX)
      throw new RequestError(400, `${file.name} has ${bytes(file.size)}. A value can have ${bytes(VALUE_BYTES_MAX)}`);
    onRead(new Uint8Array(await file.arrayBuffer()));
  });
  return (
    <>
      <input type="file" hidden ref={input} onChange={start} />
      <button type="button" onClick={() => input.current?.click()}>
        Load a file
      </button>
      {failure !== undefined && <Problem failure={failure} title="The file was not loaded" />}
    </>
  );
}
