import { IfAllowed } from "../../components/if-allowed.js";
import { Filters } from "../../components/filters.js";
import { Page } from "../../components/page.js";
import { Empty, NoneYet } from "../../components/states.js";
import { type Column, Table } from "../../components/table.js";
import { accessSpecs, type PolicyRow } from "../../data/access.js";
import { useLive } from "../../data/live.js";
import { matchesQuery } from "../../format.js";
import { paths } from "../../paths.js";
import { Link, useQuery } from "../../router.js";
import { isAclEnabled, WhenAclEnabled } from "./acl-enabled.js";

/** The list of ACL policies. */
export function Policies() {
  const policies = useLive<PolicyRow[]>(accessSpecs.policies);
  const create = (
    <IfAllowed do="putAclPolicy">
      <Link to={paths.newPolicy} class="button primary">
        New policy
      </Link>
    </IfAllowed>
  );
  return (
    <Page title="Policies" fill actions={isAclEnabled(policies) && create}>
      <WhenAclEnabled live={policies}>
        {(rows) =>
          rows.length === 0 ? (
            <NoneYet title="There are no policies yet">
              <p>
                A policy grants rights in namespaces. Give it to tokens, directly or through a role. The policy
                "anonymous" applies to everybody without a token.
              </p>
              {create}
            </NoneYet>
          ) : (
            <List rows={rows} />
          )
        }
      </WhenAclEnabled>
    </Page>
  );
}

function List({ rows }: { rows: readonly PolicyRow[] }) {
  const [text, setText] = useQuery("q");
  const shown = rows.filter((row) => matchesQuery(text, row.Name, row.Description, row.JobACL?.JobID ?? ""));
  return (
    <>
      <Filters of="the policies" by="name, description" text={text} onText={setText} />
      <Table
        label="Policies"
        rows={shown}
        columns={COLUMNS}
        fill
        keyOf={(row) => row.Name}
        to={(row) => paths.policy(row.Name)}
        empty={<Empty title="No policy matches" />}
      />
    </>
  );
}

const COLUMNS: readonly Column<PolicyRow>[] = [
  {
    title: "Name",
    width: "minmax(110px, 1fr)",
    render: (row) => (
      <Link to={paths.policy(row.Name)} class="strong">
        {row.Name}
      </Link>
    ),
    order: (row) => row.Name,
  },
  {
    title: "Description",
    width: "minmax(110px, 2fr)",
    render: (row) => <span class="muted">{row.Description}</span>,
  },
  {
    title: "Also applies to",
    width: "minmax(100px, 1fr)",
    render: (row) =>
      row.JobACL?.JobID ? (
        <Link to={paths.job(row.JobACL.JobID, row.JobACL.Namespace)}>{row.JobACL.JobID}</Link>
      ) : (
        row.JobACL && `all jobs of ${row.JobACL.Namespace}`
      ),
    wideOnly: true,
  },
];
