import { useState } from "preact/hooks";
import { get, type Schema, type Status } from "../api";
import { membersOf } from "../cluster";
import { Live, Panel } from "../components/basics";
import { Chart, colors, type Line } from "../components/chart";
import { intervalOf, type Range, RangePicker } from "../components/range";
import { bytes, count, duration, percent } from "../format";
import { t } from "../i18n";
import { usePoll } from "../poll";

type Load = Schema["MemberLoad"];
type Resources = Schema["Resources"];

/** Returns null, which leaves a gap in the chart, if either figure is unknown. */
const ratio = (used?: number, limit?: number) => (used === undefined || !limit ? null : used / limit);

const resourceCharts = [
  { title: "cpuUse", value: (r?: Resources) => ratio(r?.cpus, r?.cpu_limit), format: percent, least: 0.1 },
  {
    title: "memoryUse",
    value: (r?: Resources) => ratio(r?.memory_bytes, r?.memory_limit_bytes),
    format: percent,
    least: 0.1,
  },
  {
    title: "bufferPoolUse",
    value: (r?: Resources) => ratio(r?.buffer_pool_used_bytes, r?.buffer_pool_bytes),
    format: percent,
    least: 1,
  },
  { title: "diskReads", value: (r?: Resources) => r?.disk_read_bytes_per_second, format: bytes, least: 2 ** 20 },
  { title: "diskWrites", value: (r?: Resources) => r?.disk_written_bytes_per_second, format: bytes, least: 2 ** 20 },
  { title: "bufferPoolMisses", value: (r?: Resources) => r?.buffer_pool_misses_per_second, format: count, least: 10 },
  { title: "machineLoad", value: (r?: Resources) => r?.machine_load, format: count, least: 2 },
  { title: "cpuPressure", value: (r?: Resources) => r?.cpu_pressure, format: percent, least: 0.1 },
] as const;

const charts = [
  { title: "queriesPerSecond", value: (m: Load) => m.queries_per_second, format: count, least: 10, wide: true },
  {
    title: "statementLatency",
    value: (m: Load) => (m.statements?.latency_ms ?? 0) / 1000 || null,
    format: duration,
    least: 0.001,
    wide: true,
  },
  {
    title: "errorsPerSecond",
    value: (m: Load) => m.statements?.errors_per_second,
    format: count,
    least: 1,
    wide: false,
  },
  { title: "runningSessions", value: (m: Load) => m.sessions?.running, format: count, least: 5, wide: false },
  { title: "waitingSessions", value: (m: Load) => m.sessions?.waiting, format: count, least: 5, wide: false },
  {
    title: "oldestTransaction",
    value: (m: Load) => m.sessions?.oldest_transaction_seconds,
    format: duration,
    least: 10,
    wide: false,
  },
  { title: "historyLength", value: (m: Load) => m.sessions?.history_length, format: count, least: 1000, wide: false },
  {
    title: "deadlocksPerSecond",
    value: (m: Load) => m.sessions?.deadlocks_per_second,
    format: count,
    least: 1,
    wide: false,
  },
  {
    title: "commitLatency",
    value: (m: Load) => m.commit_ms / 1000 || null,
    format: duration,
    least: 0.001,
    wide: false,
  },
  { title: "connections", value: (m: Load) => m.connections, format: count, least: 5, wide: false },
  { title: "lag", value: (m: Load) => m.lag_seconds, format: duration, least: 1, wide: false },
  { title: "diskFree", value: (m: Load) => m.disk_free_bytes || null, format: bytes, least: 1, wide: false },
  ...resourceCharts.map((chart) => ({ ...chart, value: (m: Load) => chart.value(m.resources), wide: false })),
] as const;

/** Places the data points on an evenly spaced time axis, so that missing points appear as gaps. */
function steps({ from, to, step_seconds, points }: Schema["History"]) {
  const step = step_seconds * 1000;
  // Start later if the cluster is new, so that its short history still fills the chart.
  const start = Math.max(Date.parse(from), Math.min(Date.parse(points?.[0]?.time ?? to), Date.parse(to) - 30 * step));
  const first = Math.floor(start / step) * step;
  const times = Array.from({ length: Math.ceil((Date.parse(to) - first) / step) }, (_, i) => first + i * step);
  const byTime = new Map(points?.map((point) => [Date.parse(point.time), point.members]));
  return { times, loads: times.map((time) => byTime.get(time)) };
}

/** Returns a gray line with the queries per second of all members together. */
const totalQueries = (loads: (Load[] | null | undefined)[]): Line => ({
  label: t("total"),
  color: colors - 1,
  values: loads.map((all) => all?.reduce((sum, load) => sum + load.queries_per_second, 0) ?? null),
});

interface Props {
  status: Status;
  /** The changes of master, which the charts mark with dashed lines. */
  changes?: Schema["MasterChange"][];
  /** Shows only throughput and latency, which are the wide charts. */
  brief?: boolean;
}

/** Charts the load of the members over time. */
export function LoadCharts({ status, changes, brief }: Props) {
  const [range, setRange] = useState<Range>({ last: "5m" });
  const history = usePoll(
    async (signal) => steps(await get("/v1/history", range, signal)),
    intervalOf(range, 2000),
    range,
  );
  const servers = membersOf(status).filter((m) => m.role !== "witness");
  const marks = changes?.map((change) => Date.parse(change.at));
  const shown = charts.filter(({ wide }) => wide || !brief);
  return (
    <>
      <div class="heading">
        <h2>{t("load")}</h2>
        <RangePicker range={range} onChange={setRange} />
      </div>
      <Live of={history}>
        {({ times, loads }) => (
          <div class="charts">
            {shown.map(({ title, value, format, least, wide }) => (
              <Panel key={title} title={t(title)} wide={wide}>
                <Chart
                  {...{ times, format, least, marks }}
                  label={t(title)}
                  onSelect={setRange}
                  lines={[
                    ...servers.map((m, i) => ({
                      label: m.name,
                      color: i % (colors - 1),
                      values: loads.map((all) => all?.filter((load) => load.id === m.id).map(value)[0] ?? null),
                    })),
                    ...(brief && title === "queriesPerSecond" ? [totalQueries(loads)] : []),
                  ]}
                />
              </Panel>
            ))}
          </div>
        )}
      </Live>
    </>
  );
}
