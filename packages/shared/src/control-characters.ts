/**
 * Writes control characters as in JSON, so that a user's text cannot control the terminal that shows it. Tabs and line
 * ends stay.
 */
export const escapeControls = (text: string): string =>
  text
    .replaceAll("\r\n", "\n")
    .replace(/[^\P{Cc}\n\t]/gu, (control) => `\\u${control.charCodeAt(0).toString(16).padStart(4, "0")}`);
