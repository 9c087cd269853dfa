/** For a command that a message suggests: the flag with a space before it, or nothing in the default namespace. */
export const namespaceFlag = (namespace: string): string => (namespace === "default" ? "" : ` -namespace=${namespace}`);
