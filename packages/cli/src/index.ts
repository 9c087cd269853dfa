// The command table, for the script that generates the reference.
export { type Command, CONNECTION_FLAGS } from "./command.js";
export { commands } from "./table.js";
