import type { MeshOverview } from "@steppe/structs";
import { useState } from "preact/hooks";

import { ActionDialog } from "../../components/dialog.js";
import { createIntention, type IntentionFields, updateIntention } from "../../data/consul-requests.js";

/** An intention that is being edited. A new one has no ID. */
export type Draft = IntentionFields & { readonly ID?: string };

export const newDraft = (SourceName = "", DestinationName = "", Action: Draft["Action"] = "allow"): Draft => ({
  SourceName,
  DestinationName,
  Action,
  Description: "",
  Meta: {},
});

export function IntentionDialog({ draft, mesh, onClose }: { draft: Draft; mesh: MeshOverview; onClose: () => void }) {
  const [{ ID, SourceName, DestinationName, Action, Description, Meta }, setDraft] = useState(draft);
  const fields = { SourceName: SourceName.trim(), DestinationName: DestinationName.trim(), Action, Description, Meta };
  const change = (changed: Partial<Draft>): void => setDraft((before) => ({ ...before, ...changed }));
  const nameField = (label: string, name: "SourceName" | "DestinationName", value: string) => (
    <label class="field">
      {label}
      <input
        value={value}
        required
        list="mesh-services"
        placeholder="A service, or * for all"
        autocomplete="off"
        maxLength={256}
        onInput={(event) => change({ [name]: event.currentTarget.value })}
      />
    </label>
  );
  return (
    <ActionDialog
      title={ID === undefined ? "New intention" : `Intention from ${SourceName} to ${DestinationName}`}
      action="Save"
      run={() => (ID === undefined ? createIntention(fields) : updateIntention(ID, fields))}
      onClose={onClose}
    >
      {ID === undefined && (
        <>
          {nameField("Source", "SourceName", SourceName)}
          {nameField("Destination", "DestinationName", DestinationName)}
          <datalist id="mesh-services">
            {["*", ...mesh.Services.map(({ Name }) => Name)].map((name) => (
              <option key={name} value={name} />
            ))}
          </datalist>
        </>
      )}
      <label class="field">
        Action
        <select value={Action} onChange={(event) => change({ Action: event.currentTarget.value as Draft["Action"] })}>
          <option value="allow">Allow</option>
          <option value="deny">Deny</option>
        </select>
      </label>
      <label class="field">
        Description
        <input
          value={Description}
          maxLength={512}
          onInput={(event) => change({ Description: event.currentTarget.value })}
        />
      </label>
      {Action === "deny" && <p class="muted">New connections are refused. Those that are open stay open.</p>}
    </ActionDialog>
  );
}
