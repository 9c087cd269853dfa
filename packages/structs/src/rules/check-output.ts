/** A failed HTTP check's output for a summary. A body in HTML says no more than the status before it. */
export const withoutErrorPage = (output: string): string => output.replace(/ Output:\s*(<[^]*)?$/, "");
