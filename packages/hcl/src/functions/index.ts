import type { FunctionTable } from "../function.js";
import { collectionFunctions } from "./collections.js";
import { conversionFunctions } from "./conversions.js";
import { cryptographyFunctions } from "./cryptography.js";
import { dateFunctions } from "./dates.js";
import { encodingFunctions } from "./encoding.js";
import { fileFunctions } from "./files.js";
import { networkFunctions } from "./networks.js";
import { numberFunctions } from "./numbers.js";
import { stringFunctions } from "./strings.js";

/** The functions that job files can call. */
export const jobFunctions: FunctionTable = {
  ...collectionFunctions,
  ...conversionFunctions,
  ...cryptographyFunctions,
  ...dateFunctions,
  ...encodingFunctions,
  ...fileFunctions,
  ...networkFunctions,
  ...numberFunctions,
  ...stringFunctions,
};
