import { usePermissions } from "../data/permissions.js";
import { shortId } from "../format.js";
import { paths } from "../paths.js";
import { Link } from "../router.js";

/** A node's name, or else its short ID. It is a link only if the token can open the node's page. */
export function NodeLink({ id, name }: { id: string; name?: string | undefined }) {
  const label = name || <span class="mono">{shortId(id)}</span>;
  return usePermissions().can("getNode") ? <Link to={paths.node(id)}>{label}</Link> : <span>{label}</span>;
}
