import { readFileSync } from "node:fs";

import prettier from "eslint-config-prettier";
import tseslint from "typescript-eslint";

/** Tests and scripts that are older than their lint rules. Nothing is added to this list. */
const unlinted = readFileSync(new URL("test/unlinted.txt", import.meta.url), "utf8")
  .trim()
  .split("\n");

const NO_LITERAL_SPREAD = {
  selector: ":matches(SpreadElement, JSXSpreadAttribute) > :matches(ObjectExpression, ArrayExpression)",
  message: "Write the items in place: spreading a literal turns off the compiler's check for unknown properties.",
};
/** Prettier does not wrap comments. */
const COMMENT_WIDTH = ["error", { code: Number.MAX_SAFE_INTEGER, comments: 120, ignoreUrls: true }];

const typedBy = (project) => ({ parserOptions: { project, tsconfigRootDir: import.meta.dirname } });

export default tseslint.config(
  { ignores: ["**/dist/**", "dist-packages/**", "**/node_modules/**", "coverage/**", ...unlinted] },
  {
    files: ["packages/*/src/**/*.{ts,tsx}"],
    extends: [...tseslint.configs.recommendedTypeChecked, prettier],
    languageOptions: typedBy("tsconfig.tests.json"),
    rules: {
      "@typescript-eslint/no-floating-promises": "error",
      "@typescript-eslint/no-misused-promises": "error",
      "@typescript-eslint/consistent-type-imports": "error",
      "@typescript-eslint/switch-exhaustiveness-check": "error",
      "@typescript-eslint/no-unused-vars": ["error", { argsIgnorePattern: "^_", varsIgnorePattern: "^_" }],
      // An interface that extends a schema's type gives it a name, in errors and in editors.
      "@typescript-eslint/no-empty-object-type": ["error", { allowInterfaces: "with-single-extends" }],
      "max-lines": ["error", { max: 500 }],
      "max-lines-per-function": ["error", { max: 70, skipComments: true, skipBlankLines: true }],
      eqeqeq: "error",
      "no-console": "error",
      "max-len": COMMENT_WIDTH,
      "no-restricted-syntax": ["error", NO_LITERAL_SPREAD],
    },
  },
  { files: ["packages/ui/src/**/*.{ts,tsx}"], languageOptions: typedBy("packages/ui/tsconfig.json") },
  {
    // In an agent, work without a caller goes through the error boundary of `shared`: `inBackground`, or a `Clock`.
    files: ["packages/*/src/**/*.ts"],
    ignores: ["packages/{cli,sim,testing,ui}/**", "packages/shared/src/{clock,time-slots}.ts"],
    rules: {
      "@typescript-eslint/no-floating-promises": ["error", { ignoreVoid: false }],
      "no-restricted-globals": [
        "error",
        ...["setTimeout", "setInterval", "setImmediate"].map((name) => ({ name, message: "Use a Clock." })),
      ],
    },
  },
  {
    // The replicated parts must give the same result on every machine: no clock, no randomness, no timers.
    files: ["packages/raft-ts/src/**/*.ts", "packages/state/src/**/*.ts", "packages/scheduler/src/**/*.ts"],
    rules: {
      "no-restricted-globals": [
        "error",
        "Date",
        "setTimeout",
        "setInterval",
        "setImmediate",
        "process",
        "Buffer",
        "performance",
      ],
      "no-restricted-properties": [
        "error",
        { object: "Math", property: "random" },
        { object: "crypto", property: "randomUUID" },
      ],
    },
  },
  {
    // Applying an entry must not fail, and a call takes only so many arguments (about 120,000), fewer on a deep stack.
    files: ["packages/*/src/**/*.ts"],
    ignores: ["packages/{cli,client,drivers,linux,sim,testing,ui}/**"],
    rules: {
      "no-restricted-syntax": [
        "error",
        NO_LITERAL_SPREAD,
        {
          selector:
            "CallExpression[callee.property.name=/^(push|unshift|splice|concat|max|min|from(CharCode|CodePoint))$/] > SpreadElement",
          message: "A list may be longer than a call's arguments: add its items one by one, or reduce it.",
        },
      ],
    },
  },
  {
    // Tests and scripts need no type annotations. The linter uses their types only to find a forgotten `await`.
    files: ["{test,scripts,cluster}/**/*.{ts,mjs}", "packages/*/test/**/*.{ts,mjs}"],
    extends: [...tseslint.configs.recommended, prettier],
    languageOptions: typedBy("tsconfig.tests.json"),
    rules: {
      "@typescript-eslint/no-floating-promises": "error",
      "@typescript-eslint/no-misused-promises": "error",
      "@typescript-eslint/no-unused-vars": ["error", { argsIgnorePattern: "^_", varsIgnorePattern: "^_" }],
      "max-lines": ["error", { max: 500 }],
      "max-len": COMMENT_WIDTH,
      "no-restricted-syntax": ["error", NO_LITERAL_SPREAD],
      eqeqeq: "error",
    },
  },
  { files: ["packages/cli/src/**/*.ts"], rules: { "no-console": "off" } },
);
