import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { bytes, clock, dateTime } from "../format";
import { between, type Range } from "./range";

export interface Line {
  label: string;
  /** An index into the palette. */
  color: number;
  /** One value for each entry of the chart's times; null leaves a gap. */
  values: (number | null)[];
}

interface Props {
  label: string;
  /** Evenly spaced timestamps in milliseconds. The chart is redrawn when a different array is passed. */
  times: number[];
  lines: Line[];
  format: (value: number) => string;
  /** The y-axis extends to at least this value. */
  least: number;
  /** Draws stacked bars, and no legend. */
  stacked?: boolean;
  /** Times that get a vertical line. */
  marks?: number[];
  onSelect: (range: Range) => void;
}

/** The number of series colors in style.css. The last one is gray. */
export const colors = 7;

/** The possible distances between the ticks of the time axis, in milliseconds. */
const tickSteps = [1, 5, 10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600, 43_200].map((seconds) => seconds * 1000);

const css = (name: string) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();

/** Returns the data for uPlot. Stacked bars are cumulative sums, tallest first, so shorter bars are drawn on top. */
function columns({ times, lines, stacked }: Props): uPlot.AlignedData {
  if (!stacked) return [times, ...lines.map((line) => line.values)];
  const sums = lines.map((_, n) =>
    times.map((_, i) => lines.slice(0, n + 1).reduce((sum, l) => sum + (l.values[i] ?? 0), 0)),
  );
  return [times, ...sums.reverse()];
}

function drawMarks(plot: uPlot, marks: number[]) {
  const { ctx, bbox } = plot;
  ctx.save();
  ctx.strokeStyle = css("--bad");
  ctx.lineWidth = devicePixelRatio;
  ctx.setLineDash([4 * devicePixelRatio, 4 * devicePixelRatio]);
  for (const x of marks.map((time) => plot.valToPos(time, "x", true))) {
    if (x >= bbox.left && x <= bbox.left + bbox.width) ctx.stroke(new Path2D(`M${x} ${bbox.top}v${bbox.height}`));
  }
  ctx.restore();
}

function options(current: () => Props, onCursor: (index?: number) => void): uPlot.Options {
  const { lines, stacked } = current();
  const axis = { stroke: () => css("--muted"), font: "11px system-ui, sans-serif", ticks: { show: false } };
  const series = lines.map(({ color }): uPlot.Series => {
    const paint = () => css(`--series-${color % colors}`);
    return stacked
      ? { fill: paint, width: 0, points: { show: false }, paths: uPlot.paths.bars?.({ align: 1, size: [0.86] }) }
      : { stroke: paint, width: 1.6, points: { show: false } };
  });
  return {
    width: 300,
    height: stacked ? 180 : 140,
    ms: 1,
    padding: [8, 26, 0, 0],
    legend: { show: false },
    cursor: { y: false, points: { show: false }, drag: { x: true, setScale: false } },
    scales: { y: { range: (_, __, max) => [0, Math.max(current().least, (max ?? 0) * 1.1)] } },
    axes: [
      {
        ...axis,
        size: 26,
        space: 64,
        incrs: tickSteps,
        grid: { show: false },
        values: (_, ticks, __, ___, step) => ticks.map((x) => clock(x).slice(0, step < 60_000 ? 8 : 5)),
      },
      {
        ...axis,
        size: 62,
        incrs: current().format === bytes ? Array.from({ length: 50 }, (_, power) => 2 ** power) : undefined,
        space: 28,
        grid: { stroke: () => css("--line"), width: 1 },
        values: (_, ticks) => ticks.map(current().format),
      },
    ],
    series: [{}, ...(stacked ? series.reverse() : series)],
    hooks: {
      draw: [(plot) => drawMarks(plot, current().marks ?? [])],
      setCursor: [(plot) => onCursor(plot.cursor.idx ?? undefined)],
      setSelect: [
        (plot) => {
          const { left, width } = plot.select;
          if (width > 5) current().onSelect(between(plot.posToVal(left, "x"), plot.posToVal(left + width, "x")));
          plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
        },
      ],
    },
  };
}

/** A time series chart. Dragging across it selects a time range. */
export function Chart(props: Props) {
  const element = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  const latest = useRef(props);
  latest.current = props;
  const [cursor, setCursor] = useState<number>();
  const look = `${props.lines.map((line) => line.color)} ${document.documentElement.dataset.theme}`;

  useEffect(() => {
    const parent = element.current;
    if (!parent) return;
    const created = new uPlot(
      options(() => latest.current, setCursor),
      columns(latest.current),
      parent,
    );
    const observer = new ResizeObserver(() => created.setSize({ width: parent.clientWidth, height: created.height }));
    observer.observe(parent);
    plot.current = created;
    return () => {
      observer.disconnect();
      created.destroy();
    };
  }, [look]);
  useEffect(() => plot.current?.setData(columns(props)), [props.times, props.marks?.join()]);

  // Use the previous point if the newest point has not been measured yet.
  const newest = props.times.length - (props.lines.some((line) => line.values.at(-1) !== null) ? 1 : 2);
  const index = cursor ?? newest;
  const time = props.times[index];
  return (
    <>
      <div ref={element} class="chart" role="img" aria-label={props.label} />
      {!props.stacked && (
        <ul class="legend">
          {props.lines.map(({ label, color, values }) => (
            <li key={label}>
              <Swatch color={color} />
              {label} <b>{typeof values[index] === "number" ? props.format(values[index]) : "–"}</b>
            </li>
          ))}
          {cursor !== undefined && time && <li>{dateTime(time)}</li>}
        </ul>
      )}
    </>
  );
}

export const Swatch = ({ color }: { color: number }) => (
  <i class="swatch" style={{ background: `var(--series-${color % colors})` }} />
);
