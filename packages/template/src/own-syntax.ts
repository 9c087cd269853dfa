import { Stringer, textOf } from "./values.js";

const SYNTAX = /["'\\#\r\n]/;
/** These add quotes, escapes or lines that none of their arguments has. */
const FORMATTERS = /^(js|println|executeTemplate|sprig_(s?quote|nindent))$/;
/** These quote a string. Their result for a list or a map is one value. */
const ENCODERS = /^(sprig_)?(to|mustTo)\w*(json|yaml)/i;

/**
 * The texts of one evaluation whose quotes, escapes, comments or line breaks are the template's own, and not those of
 * its data. They are known by their content, so they stay known through variables, `with` and named templates.
 */
export class OwnSyntax {
  readonly #texts = new Set<unknown>();

  has(value: unknown): boolean {
    return this.#texts.has(value);
  }

  add(value: unknown): void {
    if (typeof value === "string" && SYNTAX.test(value)) this.#texts.add(value);
  }

  noteCall(name: string, args: readonly unknown[], result: unknown): void {
    if (typeof result !== "string") return;
    const quotes =
      name === "printf" ? /%[^a-z%]{0,20}q/.test(textOf(args[0])) : ENCODERS.test(name) && /^["']/.test(result);
    // A function that only trims or chooses data adds nothing, whatever its other arguments are.
    const isSource = (arg: unknown): boolean =>
      (typeof arg === "string" || arg instanceof Stringer) && !this.has(arg) && textOf(arg).includes(result);
    // A default that is taken is known as a literal already.
    const inherits = !name.endsWith("OrDefault") && args.some((arg) => this.has(arg)) && !args.some(isSource);
    if (quotes || inherits || FORMATTERS.test(name)) this.add(result);
  }
}
