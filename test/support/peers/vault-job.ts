/** A job with a `vault` block, whose task renders the template `text` into local/out. */
export function job(ID: string, text: string, more: object = {}) {
  const Templates = [{ EmbeddedTmpl: text, DestPath: "local/out", ChangeMode: "noop" }];
  const Config = { command: "/bin/sh", args: ["-c", 'echo "$WORD" >local/word; exec sleep 600'] };
  const Tasks = [{ Name: "t", Driver: "raw_exec", Config, Vault: {}, Templates, ...more }];
  return { Job: { ID, TaskGroups: [{ Name: "g", Tasks }] } };
}
