/** An agent's address above its build. The tables of servers and nodes have no room for a column of each. */
export function AgentCell({ address, build }: { address: string; build: string | undefined }) {
  return (
    <span class="agent-cell muted">
      <code>{address}</code>
      <small title={build}>{build}</small>
    </span>
  );
}
