import type { ValidateFunction } from "ajv";

/**
 * The precompiled validators of `checkedSchemas`, in the same order. The bundler replaces this file with the output of
 * `checksModule`. Outside the bundle the list is empty, and ajv compiles each validator on first use.
 */
export const compiledChecks: readonly ValidateFunction[] = [];
