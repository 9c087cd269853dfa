import { useMemo, useState } from "preact/hooks";

import { DeleteDialog } from "../../components/dialog.js";
import { Filters } from "../../components/filters.js";
import { IfAllowed } from "../../components/if-allowed.js";
import { Page } from "../../components/page.js";
import { Empty, Loading, NoneYet } from "../../components/states.js";
import { type Column, Table } from "../../components/table.js";
import { Ago } from "../../components/time.js";
import { WhenLoaded } from "../../components/when-loaded.js";
import { useLive } from "../../data/live.js";
import { useNamespaceFor } from "../../data/namespaces.js";
import { request } from "../../data/request.js";
import { session } from "../../data/session.js";
import { useStore } from "../../data/store.js";
import type { Variable, VariableMeta } from "../../data/variables.js";
import { matchesQuery } from "../../format.js";
import { paths, splitName } from "../../paths.js";
import { Link, navigate, useQuery } from "../../router.js";
import { VariableForm } from "./variable-form.js";

/** The list of variables. Values appear only on a variable's own page. */
export function Variables() {
  const { namespace } = useStore(session);
  const [text, setText] = useQuery("q");
  const variables = useLive<VariableMeta[]>({
    path: `/v1/vars?namespace=${encodeURIComponent(namespace)}`,
    topics: ["Variable"],
  });
  const shown = useMemo(
    () => (variables.value ?? []).filter((row) => matchesQuery(text, row.Path, row.Namespace)),
    [variables.value, text],
  );
  const create = (
    <IfAllowed do="putVariable" in={namespace}>
      <Link to="/variables/new" class="button primary">
        New variable
      </Link>
    </IfAllowed>
  );
  return (
    <Page title="Variables" fill actions={create}>
      <WhenLoaded live={variables}>
        {(rows) =>
          rows.length === 0 ? (
            <NoneYet title="There are no variables yet" listedBy="listVariables">
              <p>Variables are encrypted settings and secrets for jobs. A job can read those below nomad/jobs/NAME.</p>
              {create}
            </NoneYet>
          ) : (
            <>
              <Filters of="the variables" by="path" text={text} onText={setText} />
              <Table
                label="Variables"
                rows={shown}
                columns={COLUMNS}
                fill
                keyOf={(row) => `${row.Namespace} ${row.Path}`}
                to={(row) => paths.variable(row.Path, row.Namespace)}
                empty={<Empty title="No variable matches" />}
              />
            </>
          )
        }
      </WhenLoaded>
    </Page>
  );
}

const COLUMNS: readonly Column<VariableMeta>[] = [
  {
    title: "Path",
    width: "minmax(130px, 3fr)",
    render: (row) => (
      <Link to={paths.variable(row.Path, row.Namespace)} class="strong">
        {row.Path}
      </Link>
    ),
    order: (row) => row.Path,
  },
  {
    title: "Namespace",
    width: "minmax(90px, 1fr)",
    render: (row) => row.Namespace,
    order: (row) => row.Namespace,
    wideOnly: true,
  },
  { title: "Lock", width: "80px", render: (row) => (row.Lock === null ? "" : <span class="tag">locked</span>) },
  {
    title: "Changed",
    width: "110px",
    align: "end",
    render: (row) => <Ago time={row.ModifyTime} />,
    order: (row) => row.ModifyTime,
  },
];

const variablePath = (path: string, namespace: string): string =>
  `/v1/var/${path.split("/").map(encodeURIComponent).join("/")}?namespace=${encodeURIComponent(namespace)}`;

/** The page of a variable, or the form for a new one. */
export function VariablePage({ name: segment }: { name: string }) {
  if (segment === "new") return <NewVariable />;
  const { name: path, namespace } = splitName(segment);
  return <ExistingVariable key={segment} path={path} namespace={namespace} />;
}

const save = (variable: Pick<Variable, "Path" | "Namespace" | "Items">, checkIndex: number): Promise<Variable> =>
  request(variablePath(variable.Path, variable.Namespace), {
    method: "PUT",
    query: { cas: checkIndex },
    body: variable,
  });

function NewVariable() {
  const [namespace] = useQuery("in", useNamespaceFor("putVariable"));
  const [path] = useQuery("path");
  if (namespace === "") return <Loading />;
  return (
    <Page title="New variable" crumbs={[["Variables", "/variables"]]} aside={<span class="tag">{namespace}</span>}>
      <VariableForm
        namespace={namespace}
        suggestedPath={path}
        onSave={async (variable, checkIndex) => {
          const saved = await save(variable, checkIndex);
          navigate(paths.variable(saved.Path, saved.Namespace));
          return saved;
        }}
      />
    </Page>
  );
}

function ExistingVariable({ path, namespace }: { path: string; namespace: string }) {
  const variable = useLive<Variable>({ path: variablePath(path, namespace), topics: ["Variable"], about: path });
  // The version that the user saw on clicking Delete. A later one is not deleted.
  const [seenIndex, setSeenIndex] = useState<number>();
  const { value } = variable;
  return (
    <Page
      title={path}
      crumbs={[["Variables", "/variables"]]}
      aside={<span class="tag">{namespace}</span>}
      actions={
        value !== undefined && (
          <IfAllowed do="deleteVariable" in={namespace}>
            <button type="button" class="danger" onClick={() => setSeenIndex(value.ModifyIndex)}>
              Delete
            </button>
          </IfAllowed>
        )
      }
    >
      {value === undefined ? (
        <WhenLoaded live={variable}>{() => null}</WhenLoaded>
      ) : (
        <VariableForm variable={value} namespace={namespace} onSave={save} />
      )}
      {seenIndex !== undefined && (
        <DeleteDialog
          what={path}
          run={async () => {
            await request(variablePath(path, namespace), { method: "DELETE", query: { cas: seenIndex } });
            navigate("/variables");
          }}
          onClose={() => setSeenIndex(undefined)}
        >
          <p>This deletes its values, also for jobs that use them.</p>
        </DeleteDialog>
      )}
    </Page>
  );
}
