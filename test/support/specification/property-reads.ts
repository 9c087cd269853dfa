// Finds out with the type checker which declared properties the product's code reads.
import { readdirSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import type TypeScript from "typescript";

// The compiler is CommonJS, and too large to be transformed as a module of the tests.
export const ts = createRequire(import.meta.url)("typescript") as typeof TypeScript;

const PACKAGES = fileURLToPath(new URL("../../../packages/", import.meta.url));
const NOT_THE_AGENT = ["cli", "job", "sim", "testing", "ui"];

/** The sources of the agent. Packages import each other's sources, so that a property has one declaration. */
export function loadSources(extra: Record<string, string>): {
  program: TypeScript.Program;
  files: TypeScript.SourceFile[];
} {
  const paths: Record<string, string[]> = {};
  const names = Object.keys(extra).map((name) => join(PACKAGES, name));
  for (const name of readdirSync(PACKAGES).filter((each) => !NOT_THE_AGENT.includes(each))) {
    const source = join(PACKAGES, name, "src");
    for (const file of readdirSync(source, { recursive: true, encoding: "utf8" }))
      if (file.endsWith(".ts")) names.push(join(source, file));
    const manifest = JSON.parse(readFileSync(join(PACKAGES, name, "package.json"), "utf8"));
    for (const [entry, target] of Object.entries<{ default?: string }>(manifest.exports ?? {})) {
      const file = target.default?.replace("./dist/", "").replace(/\.js$/, ".ts");
      if (file) paths[manifest.name + entry.slice(1)] = [join(source, file)];
    }
  }
  const options = { strict: true, target: ts.ScriptTarget.ES2023, module: ts.ModuleKind.NodeNext, paths, types: [] };
  const host = ts.createCompilerHost(options);
  host.jsDocParsingMode = ts.JSDocParsingMode.ParseNone;
  host.readFile = (name) => extra[name.slice(PACKAGES.length)] ?? ts.sys.readFile(name);
  const program = ts.createProgram(names, options, host);
  return { program, files: names.map((name) => program.getSourceFile(name)!) };
}

export function* nodesOf(root: TypeScript.Node): Iterable<TypeScript.Node> {
  const waiting = [root];
  for (let node = waiting.pop(); node; node = waiting.pop()) {
    yield node;
    ts.forEachChild(node, (child) => void waiting.push(child));
  }
}

/** The declarations that no file reads as `a.b`, `a[key]` or `{ b } = a`. An assignment is no read. */
export function unreadProperties(
  checker: TypeScript.TypeChecker,
  files: readonly TypeScript.SourceFile[],
  declarations: readonly TypeScript.PropertyAssignment[],
): Set<TypeScript.Node> {
  const unread = new Map<string, Set<TypeScript.Node>>();
  for (const each of declarations)
    unread.set(each.name.getText(), (unread.get(each.name.getText()) ?? new Set()).add(each));
  const read = (owner: TypeScript.Node, name: string): void => {
    const candidates = unread.get(name);
    if (!candidates?.size) return;
    const type = checker.getNonNullableType(checker.getTypeAtLocation(owner));
    for (const member of type.isUnion() ? type.types : [type])
      for (const declaration of member.getProperty(name)?.declarations ?? []) candidates.delete(declaration);
  };
  for (const file of files) {
    for (const node of nodesOf(file)) {
      if (ts.isPropertyAccessExpression(node) && !isAssigned(node)) read(node.expression, node.name.text);
      else if (ts.isBindingElement(node) && ts.isObjectBindingPattern(node.parent))
        read(node.parent, (node.propertyName ?? node.name).getText());
      else if (ts.isElementAccessExpression(node) && file.fileName.includes("/configuration/")) {
        const key = checker.getTypeAtLocation(node.argumentExpression);
        for (const each of key.isUnion() ? key.types : [key])
          if (each.isStringLiteral()) read(node.expression, each.value);
      }
    }
  }
  return new Set([...unread.values()].flatMap((each) => [...each]));
}

const isAssigned = (node: TypeScript.Node): boolean =>
  ts.isBinaryExpression(node.parent) &&
  node.parent.left === node &&
  node.parent.operatorToken.kind === ts.SyntaxKind.EqualsToken;
