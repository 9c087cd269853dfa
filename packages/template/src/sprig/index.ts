import type { TemplateFunction } from "../evaluator.js";
import { COLLECTION_FUNCTIONS } from "./collections.js";
import { DATE_FUNCTIONS } from "./dates.js";
import { NUMBER_FUNCTIONS } from "./numbers.js";
import { OTHER_FUNCTIONS } from "./others.js";
import { STRING_FUNCTIONS } from "./strings.js";

/**
 * The functions of sprig (masterminds.github.io/sprig), which consul-template exposes with the prefix `sprig_`. The
 * caller supplies `env` and `expandenv`, because only it knows the environment.
 */
export const SPRIG_FUNCTIONS: Readonly<Record<string, TemplateFunction>> = {
  ...STRING_FUNCTIONS,
  ...NUMBER_FUNCTIONS,
  ...COLLECTION_FUNCTIONS,
  ...DATE_FUNCTIONS,
  ...OTHER_FUNCTIONS,
};
