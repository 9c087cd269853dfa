import { isUUID } from "@steppe/shared";

import { errors } from "./errors.js";

/** Validates a UUID and returns it in lower case, or generates one if it is empty. @throws `invalid` */
export function idOr(field: string, given: string, make: () => string): string {
  if (given === "") return make();
  const id = given.toLowerCase();
  if (!isUUID(id)) throw errors.invalid({ field, expected: "a UUID" });
  return id;
}
