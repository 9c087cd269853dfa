import { describeCharacter } from "@steppe/shared/characters";
import { Composer, type CST, type Document, type ErrorCode, Lexer, LineCounter, Parser, type YAMLError } from "yaml";

import { DEPTH_MAX, VALUES_MAX } from "./limits.js";
import { FatalProblem, type Location, type Report } from "./problems.js";

export interface Syntax {
  readonly text: string;
  readonly documents: Document.Parsed[];
  readonly locate: (offset: number) => Location;
}

/** Parses YAML as leniently as Compose does. All scalars stay texts, and aliases are not resolved. */
export function parseSyntax(text: string, file: string, report: Report): Syntax {
  const syntax = parse(text, file);
  const errors = syntax.documents.flatMap((document) => document.errors).filter(isRefusedByCompose);
  const [first] = errors.sort((a, b) => a.pos[0] - b.pos[0]);
  if (first === undefined) return syntax;
  const tab = /^ *\t[ \t]*[^\s#]/m.exec(text);
  if (tab !== null && !/^\t* [ \t]*[^\s#]/m.test(text)) {
    // The width of a tab does not matter where no line is indented with a space.
    const message = "YAML does not allow indenting with tabs. Steppe reads each as two spaces.";
    report.warn(syntax.locate(tab.index), message);
    const spaced = text.replace(/^\t+/gm, (tabs) => "  ".repeat(tabs.length));
    return parseSyntax(spaced, file, report);
  }
  // Later errors mostly follow from the first.
  const at = syntax.locate(first.pos[0]);
  throw new FatalProblem(at, `This is not valid YAML: ${explain(first, text.split("\n", at.line).at(-1) ?? "")}`);
}

function parse(text: string, file: string): Syntax {
  const lines = new LineCounter();
  lines.addNewLine(0);
  const locate = (offset: number): Location => ({ file, line: lines.linePos(offset).line });
  const parser = new Parser(lines.addNewLine);
  const tokens: CST.Token[] = [];
  let lexemes = 0;
  for (const lexeme of lenientLexer().lex(text)) {
    for (const token of parser.next(lexeme)) tokens.push(token);
    // The composer recurses, so the depth is checked before it runs. The stack also holds the document and a scalar.
    if (parser.stack.length > DEPTH_MAX + 2) throw tooDeep(locate(parser.offset));
    if (++lexemes > VALUES_MAX)
      throw new FatalProblem(locate(parser.offset), `The file is too large: the limit is ${VALUES_MAX} YAML tokens.`);
  }
  for (const token of parser.end()) tokens.push(token);
  // The library's check for duplicate keys takes quadratic time.
  const composer = new Composer({ schema: "failsafe", uniqueKeys: false, merge: false, resolveKnownTags: false });
  // It also makes an Error of each mistake, and most of that time would go into stack traces.
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  try {
    return { text, documents: [...composer.compose(tokens)], locate };
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
}

export const tooDeep = (at: Location): FatalProblem =>
  new FatalProblem(at, `Lists and maps are nested too deeply: the limit is ${DEPTH_MAX} levels.`);

type LexerStep = () => Generator<string, unknown>;

/**
 * Compose accepts any indentation within quotes and brackets, and published files rely on that. The library has no
 * option for it, so this suspends its private minimum of indentation during those two steps.
 */
function lenientLexer(): Lexer {
  const lexer = new Lexer();
  const internals = lexer as unknown as {
    indentNext: number;
    parseQuotedScalar: LexerStep;
    parseFlowCollection: LexerStep;
  };
  for (const name of ["parseQuotedScalar", "parseFlowCollection"] as const) {
    const step = internals[name].bind(lexer);
    internals[name] = function* () {
      const { indentNext } = internals;
      internals.indentNext = 0;
      const next = yield* step();
      internals.indentNext = indentNext;
      return next;
    };
  }
  return lexer;
}

const isRefusedByCompose = (error: YAMLError): boolean => !error.message.startsWith("Comments must be separated");

const INDENTATION = "check the indentation of this line and the next, and put a value that contains `: ` in quotes.";
const EXPLANATIONS: Partial<Record<ErrorCode, string>> = {
  TAB_AS_INDENT: "the line is indented with a tab. Use spaces.",
  BLOCK_AS_IMPLICIT_KEY: INDENTATION,
  MULTILINE_IMPLICIT_KEY: INDENTATION,
  BAD_DQ_ESCAPE: "a backslash in double quotes begins an escape. Write `\\\\`, or use single quotes.",
  BAD_SCALAR_START: "a value that begins with this character needs quotes.",
};

function explain(error: YAMLError, line: string): string {
  // These two come from copying a file out of a web page.
  if (line.startsWith("```")) return "remove the lines with ``` of Markdown.";
  const invisible = /(?![ \t])[\p{C}\p{Z}]/u.exec(line)?.[0];
  if (invisible !== undefined) return `the line has ${describeCharacter(invisible)}. Type it anew.`;
  // What follows a colon is text of the file, which may be a password.
  const summary = error.message.replace(/: .*/s, "").replace(/^[A-Z](?=[a-z ])/, (letter) => letter.toLowerCase());
  return EXPLANATIONS[error.code] ?? `${summary}.`;
}
