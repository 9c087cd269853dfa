import type { ComponentChildren } from "preact";

interface NameFieldProps {
  readonly value: string;
  readonly onChange: (value: string) => void;
  /** Additional help text. */
  readonly children?: ComponentChildren;
  /** Whether underscores are allowed too. */
  readonly underscores?: boolean;
}

/** An input for a new object's name, with the server's validation rule. */
export function NameField({ value, onChange, children, underscores = false }: NameFieldProps) {
  return (
    <label class="field">
      Name
      <input
        value={value}
        required
        maxLength={128}
        pattern={underscores ? "[a-zA-Z0-9_\\-]+" : "[a-zA-Z0-9\\-]+"}
        onInput={(event) => onChange(event.currentTarget.value)}
      />
      <small>
        {underscores ? "Letters, digits, dashes and underscores." : "Letters, digits and dashes."}
        {children}
      </small>
    </label>
  );
}
