import { createRequire } from "node:module";

/**
 * Resolves the path of a package's file that is read or executed instead of imported, such as a web page or a worker
 * script. The bundler (scripts/build/cli.mjs) puts these files beside the program and replaces this module.
 */
export function findPackageFile(specifier: string, from: string): string {
  return createRequire(from).resolve(specifier);
}
