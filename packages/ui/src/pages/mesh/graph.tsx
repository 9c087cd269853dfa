import type { MeshCall, MeshService } from "@steppe/structs";
import { useMemo } from "preact/hooks";

import { Status } from "../../components/status.js";
import { number } from "../../format.js";
import { paths } from "../../paths.js";
import { Link } from "../../router.js";
import { layOut, type Place } from "./graph-layout.js";

const [BOX_WIDTH, BOX_HEIGHT, COLUMN_PX, ROW_PX] = [168, 52, 244, 68];
/** Calls that point left are drawn lower, so that the two directions between two services do not overlap. */
const REVERSED_OFFSET_PX = 12;

interface GraphProps {
  readonly services: readonly MeshService[];
  readonly calls: readonly MeshCall[];
  readonly onOpen: (call: MeshCall) => void;
}

/** A drawing of the calls. The table below it has the same facts, for keyboards and screen readers. */
export function CallGraph({ services, calls, onOpen }: GraphProps) {
  const { places, routes, columns, rows } = useMemo(
    () =>
      layOut(
        services.map(({ Name }) => Name),
        calls,
      ),
    [services, calls],
  );
  const size = { width: (columns - 1) * COLUMN_PX + BOX_WIDTH, height: (rows - 1) * ROW_PX + BOX_HEIGHT };
  return (
    <section class="card mesh-graph" aria-label="Services of the mesh">
      <div style={inPixels(size)}>
        <svg {...size} aria-hidden="true">
          {["allowed", "denied"].map((name) => (
            <marker
              key={name}
              id={`arrow-${name}`}
              class={name}
              viewBox="0 0 8 8"
              refX="7"
              refY="4"
              markerWidth="6"
              markerHeight="6"
              orient="auto-start-reverse"
            >
              <path d="M0 0 8 4 0 8z" />
            </marker>
          ))}
          {routes.map(({ edge, places: route, isReversed }) => {
            const name = edge.Allowed ? "allowed" : "denied";
            const d = pathOf(route, isReversed ? REVERSED_OFFSET_PX : 0);
            const arrow = { [isReversed ? "marker-start" : "marker-end"]: `url(#arrow-${name})` };
            return (
              <g
                key={`${edge.Source} ${edge.Destination}`}
                class={edge.Declared ? name : `${name} undeclared`}
                onClick={() => onOpen(edge)}
              >
                <title>{`${edge.Source} to ${edge.Destination}: ${name}`}</title>
                <path class="target" d={d} />
                <path class="line" d={d} {...arrow} />
              </g>
            );
          })}
        </svg>
        {services.map((service) => {
          const { column = 0, row = 0 } = places.get(service.Name) ?? {};
          const style = { left: column * COLUMN_PX, top: row * ROW_PX, width: BOX_WIDTH, height: BOX_HEIGHT };
          return (
            <div key={service.Name} class={`mesh-service ${service.Kind}`} style={inPixels(style)}>
              <Link to={paths.service(service.Name)} class="strong" title={service.Name}>
                {service.Name}
              </Link>
              <Health service={service} />
            </div>
          );
        })}
      </div>
    </section>
  );
}

const inPixels = (lengths: Readonly<Record<string, number>>): Record<string, string> =>
  Object.fromEntries(Object.entries(lengths).map(([name, length]) => [name, `${length}px`]));

/** Straight through each column, and a curve between two columns. */
function pathOf(route: readonly Place[], offsetPx: number): string {
  const bend = (COLUMN_PX - BOX_WIDTH) / 2;
  const points = route.map(({ column, row }) => ({
    x: column * COLUMN_PX,
    y: row * ROW_PX + BOX_HEIGHT / 2 + offsetPx,
  }));
  return points
    .map(({ x, y }, position) => {
      const previous = points[position - 1];
      if (previous === undefined) return `M${x + BOX_WIDTH} ${y}`;
      const curve = `C${x - bend} ${previous.y} ${x - bend} ${y} ${x - 8} ${y}`;
      return `${curve}H${position === points.length - 1 ? x : x + BOX_WIDTH}`;
    })
    .join("");
}

function Health({ service: { Kind, Instances, Healthy } }: { service: MeshService }) {
  if (Kind === "absent") return <Status value="" label="not in the mesh" />;
  const value = Healthy === Instances ? "passing" : Healthy === 0 ? "critical" : "degraded";
  const counts = `${number(Healthy)} of ${number(Instances)}`;
  return <Status value={value} label={Kind === "sidecar" ? `${counts} passing` : `${counts}, ${Kind}`} />;
}
