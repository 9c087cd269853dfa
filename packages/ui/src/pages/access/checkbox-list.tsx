import type { ComponentChildren } from "preact";

interface ChoiceProps {
  readonly legend: string;
  readonly options: readonly { readonly name: string; readonly description: string }[];
  readonly chosen: readonly string[];
  readonly onChange: (chosen: readonly string[]) => void;
  /** Shown if there are no options. */
  readonly none: ComponentChildren;
}

/** Checkboxes for policies or roles. A selected name that no longer exists stays listed, so that it can be cleared. */
export function CheckboxList({ legend, options, chosen, onChange, none }: ChoiceProps) {
  const deleted = chosen.filter((name) => options.every((option) => option.name !== name));
  const all = [...options, ...deleted.map((name) => ({ name, description: "does not exist" }))];
  return (
    <fieldset class="choice">
      <legend>{legend}</legend>
      {all.length === 0 && <p class="muted">{none}</p>}
      {all.map(({ name, description }) => (
        <label class="check" key={name}>
          <input
            type="checkbox"
            checked={chosen.includes(name)}
            onChange={({ currentTarget: { checked } }) =>
              onChange(checked ? [...chosen, name] : chosen.filter((other) => other !== name))
            }
          />
          <span>
            {name} <span class="muted">{description}</span>
          </span>
        </label>
      ))}
    </fieldset>
  );
}
