import type { KeyList, KeyListEntry } from "@steppe/structs";
import { useMemo, useState } from "preact/hooks";

import { ActionDialog } from "../../components/dialog.js";
import { Filters } from "../../components/filters.js";
import { Page } from "../../components/page.js";
import { Empty, NoneVisible } from "../../components/states.js";
import { type Column, Table } from "../../components/table.js";
import { WhenLoaded } from "../../components/when-loaded.js";
import { consulSpecs, deleteFolder } from "../../data/consul-requests.js";
import { folderOf } from "../../data/key-value.js";
import { useLive } from "../../data/live.js";
import { bytes, number, plural } from "../../format.js";
import { paths } from "../../paths.js";
import { Link, navigate, useQuery } from "../../router.js";

/** Links to the folders above a key or folder, from the top. */
export function crumbsOf(key: string): [label: string, to: string][] {
  if (key === "") return [];
  const folder = folderOf(key);
  const label = folder === "" ? "Keys" : folder.slice(folderOf(folder).length, -1) || "/";
  return [...crumbsOf(folder), [label, paths.keys(folder)]];
}

/** A browser for Consul's key-value store. */
export function Keys() {
  const [prefix] = useQuery("prefix");
  return <Folder key={prefix} prefix={prefix} />;
}

function Folder({ prefix }: { prefix: string }) {
  const [text, setText] = useQuery("q");
  const list = useLive<KeyList>(consulSpecs.keys(prefix, text.trim()));
  const [deleting, setDeleting] = useState(false);
  const { Keys: count = 0, CanWriteSome: canCreate, CanWriteAll: canDelete } = list.value ?? {};
  return (
    <Page
      title={prefix.slice(folderOf(prefix).length) || "Keys"}
      crumbs={crumbsOf(prefix)}
      aside={list.value && <span class="count">{plural(count, "key")}</span>}
      actions={
        <>
          {canDelete === true && prefix.endsWith("/") && count > 0 && (
            <button type="button" class="danger" onClick={() => setDeleting(true)}>
              Delete folder
            </button>
          )}
          {canCreate === true && (
            <Link to={paths.newKey(prefix)} class="button primary">
              New key
            </Link>
          )}
        </>
      }
      fill
    >
      {(count > 0 || text !== "" || (list.value ?? list.failure) === undefined) && (
        <Filters of="the keys" by="name, in subfolders too" text={text} onText={setText} />
      )}
      <WhenLoaded live={list}>
        {(value) => <Entries list={value} prefix={prefix} isSearch={text.trim() !== ""} />}
      </WhenLoaded>
      {deleting && (
        <ActionDialog
          title={`Delete ${prefix}?`}
          action={`Delete ${plural(count, "key")}`}
          danger
          run={() => deleteFolder(prefix).then(() => navigate(paths.keys(folderOf(prefix))))}
          onClose={() => setDeleting(false)}
        >
          <p>This deletes all keys in the folder and its subfolders, whatever the filter shows. It cannot be undone.</p>
        </ActionDialog>
      )}
    </Page>
  );
}

function Entries({ list, prefix, isSearch }: { list: KeyList; prefix: string; isSearch: boolean }) {
  // A key can end with a slash too. It is listed as a key in a search, and in the folder of its own name.
  const isFolder = ({ Key }: KeyListEntry): boolean => !isSearch && Key !== prefix && Key.endsWith("/");
  const pathOf = (row: KeyListEntry): string => (isFolder(row) ? paths.keys(row.Key) : paths.key(row.Key));
  const rows = useMemo(() => list.Rows.toSorted((a, b) => Number(isFolder(b)) - Number(isFolder(a))), [list]);
  const columns = useMemo(
    (): Column<KeyListEntry>[] => [
      {
        title: "Name",
        width: "minmax(130px, 1fr)",
        render: (row) => (
          <>
            <Link to={pathOf(row)} class={isFolder(row) ? "strong" : ""} title={row.Key}>
              {row.Key.slice(prefix.length) || row.Key}
            </Link>{" "}
            {row.Locked && !isFolder(row) && <span class="tag">locked</span>}
          </>
        ),
        order: (row) => row.Key,
      },
      {
        title: "Keys",
        width: "60px",
        align: "end",
        render: (row) => isFolder(row) && number(row.Keys),
        order: (row) => row.Keys,
      },
      { title: "Size", width: "76px", align: "end", render: (row) => bytes(row.Bytes), order: (row) => row.Bytes },
    ],
    [prefix, isSearch],
  );
  const empty = isSearch ? (
    <Empty title="No key matches" />
  ) : (
    <NoneVisible title={prefix === "" ? "There are no keys yet" : "This folder is empty"} seesAll={list.SeesAll}>
      <p>
        Keys hold settings that templates and Consul's clients read. They are not encrypted: keep secrets in variables.
      </p>
    </NoneVisible>
  );
  return (
    <>
      {list.Truncated && (
        <p class="muted">These are the first {number(rows.length)}. Use the filter to find the others.</p>
      )}
      <Table label="Keys" rows={rows} columns={columns} fill keyOf={(row) => row.Key} to={pathOf} empty={empty} />
    </>
  );
}
