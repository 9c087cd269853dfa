import { SharedCache, sharedString } from "./shared-values.js";

// The time of a garbage collection depends on the number of objects, not on their size. Values that are rarely read
// are therefore kept as JSON text. The texts of similar rows differ mostly in IDs, numbers and times: each row keeps
// those in one short string, and shares the rest as a template.

/** What varies between similar rows: UUIDs, times and numbers of several digits. It has no separator in it. */
const VARIABLE = /("[\da-f]{8}-[\da-f-]{27}"|\d[\d.:TZ-]+)/;
const BETWEEN_VARIABLES = ",";
/** JSON text has no line break. */
const BETWEEN_TEXTS = "\n";

/** For each text, its parts before, between and after its variables. */
export type Template = readonly (readonly string[])[];

export interface EncodedTexts {
  readonly template: Template;
  readonly variables: string;
}

const templates = new SharedCache<Template>();
const textTemplates = new SharedCache<Template[number]>();

/** Encodes a list of JSON texts, so that each of them can be decoded without the others. */
export function encodeTexts(texts: readonly string[]): EncodedTexts {
  const constants: string[][] = [];
  const variables: string[] = [];
  for (const text of texts) {
    const parts = text.split(VARIABLE);
    constants.push(parts.filter((_, at) => at % 2 === 0));
    variables.push(parts.filter((_, at) => at % 2 === 1).join(BETWEEN_VARIABLES));
  }
  return { template: sharedTemplate(constants), variables: variables.join(BETWEEN_TEXTS) };
}

/** Templates that differ, for example in the name of a task, still share the parts that are equal. */
export function sharedTemplate(constants: Template): Template {
  // JSON text has no tab either, so different templates have different keys.
  const keys = constants.map((parts) => parts.join("\t"));
  return templates.shared(keys.join(BETWEEN_TEXTS), () =>
    constants.map((parts, at) => textTemplates.shared(keys[at] as string, () => parts.map(sharedString))),
  );
}

/** Decodes the text at a position of an encoded list. */
export type TextAt = (position: number) => string;

export function textDecoder({ template, variables }: EncodedTexts): TextAt {
  const variablesByText = variables.split(BETWEEN_TEXTS);
  return (position) => {
    const own = variablesByText[position]?.split(BETWEEN_VARIABLES) ?? [];
    let text = "";
    for (const [at, constant] of (template[position] ?? []).entries()) text += constant + (own[at] ?? "");
    return text;
  };
}
