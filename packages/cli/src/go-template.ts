import { errorMessage } from "@steppe/shared";
import { evaluate, parseTemplate, PURE_FUNCTIONS, type TemplateFunction } from "@steppe/template";

import { errors } from "./errors.js";

const FUNCTIONS: Readonly<Record<string, TemplateFunction>> = {
  ...PURE_FUNCTIONS,
  json: (value) => JSON.stringify(value),
};

/** Renders a response with the Go template of `-t`. A missing field is an error. */
export function renderGoTemplate(template: string, data: unknown): string {
  try {
    const parsed = parseTemplate(template, { left: "", right: "" });
    return evaluate(parsed, { functions: FUNCTIONS, missingKeyFails: true, data });
  } catch (error) {
    throw errors.template({ reason: errorMessage(error).replace(/^template: /, "") }, error);
  }
}
