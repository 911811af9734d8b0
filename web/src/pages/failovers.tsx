import { get, type Schema, type Status } from "../api";
import { epochOf, nameOf, type PageProps } from "../cluster";
import { Badge, Command, Empty, Facts, Incomplete, Live, Panel } from "../components/basics";
import { Swatch } from "../components/chart";
import { Original } from "../components/servertext";
import { ago, dateTime, duration } from "../format";
import { language, t, term } from "../i18n";
import { usePoll } from "../poll";
import { discardText, EventDetails, Evidence, eventName, OtherEvents, replaysText, sessionsText } from "./events";
import { LoadCharts } from "./load";

type Change = Schema["MasterChange"];

const planned = ["switchover", "stopped", "removed", "gave_leadership"];

export function Failovers({ status }: PageProps) {
  const why = usePoll((signal) => get("/v1/why", {}, signal), 4000, epochOf(status), true);
  return (
    <Live of={why}>
      {({ accounts, beside, cut_off }) => (
        <>
          <Incomplete reasons={cut_off && [t("eventsMissing")]} />
          {accounts?.some((change) => change.old) ? (
            <LoadCharts brief status={status} changes={accounts.filter((change) => change.old)} />
          ) : (
            <Panel title={t("noChange")}>
              <Empty text={t("trySwitchover")}>
                <Command text="phxsql switchover" />
              </Empty>
            </Panel>
          )}
          <ol class="timeline">
            {accounts?.toReversed().map((change) => (
              <Entry key={change.epoch} status={status} change={change} />
            ))}
          </ol>
          {!!beside?.length && <OtherEvents status={status} events={beside} />}
        </>
      )}
    </Live>
  );
}

function Entry({ status, change: c }: { status: Status; change: Change }) {
  const tone = !c.old ? "plain" : planned.includes(c.cause) ? "info" : "bad";
  const kind = t(({ plain: "firstMaster", info: "switchover", bad: "failover" } as const)[tone]);
  return (
    <li class={tone}>
      <Panel
        title={c.old ? `${nameOf(status, c.old)} → ${nameOf(status, c.new)}` : nameOf(status, c.new)}
        tools={
          <>
            <Badge tone={tone}>{kind}</Badge>
            <span class="muted when">
              {dateTime(c.lost ?? c.at)} · {ago(c.at, status.time)} · {t("epoch", c.epoch)}
            </span>
          </>
        }
      >
        {!!c.old && (
          <>
            <Facts
              items={[
                [t("outage"), duration(c.took_ns / 1e9)],
                [t("cause"), term("cause", c.cause)],
                [t("sessions"), sessionsText(c.sessions)],
                [t("interruptedTransactions"), replaysText(c.sessions)],
                [t("rolledBack"), rolledBackText(status, c)],
              ]}
            />
            {c.evidence && <Evidence evidence={c.evidence} />}
            <Phases phases={c.phases ?? []} />
            <Report status={status} change={c} />
          </>
        )}
      </Panel>
    </li>
  );
}

/** Shows what the members have reported about a change of master. */
function Report({ status, change: c }: { status: Status; change: Change }) {
  const seen = c.seen && c.by !== c.new ? t("reportedBy", nameOf(status, c.new), c.seen) : undefined;
  const translated = language !== "en";
  return (
    <details>
      <summary>{t("reportedBy", nameOf(status, c.by), translated ? term("cause", c.cause) : c.why)}</summary>
      <ul>
        {translated ? (
          <li>
            <Original lines={[c.why, seen]} />
          </li>
        ) : (
          seen && <li>{seen}</li>
        )}
        {c.first_commit_ns && <li>{t("firstCommit", duration(c.first_commit_ns / 1e9))}</li>}
        {c.undone?.map((u) => (
          <li key={u.sentence}>
            {nameOf(status, u.node)}: {translated ? t("labeled", t("rolledBack"), discardText(u.discard)) : u.sentence}{" "}
            <code>{u.discard.evidence}</code>
            {translated && <Original lines={[u.sentence]} />}
          </li>
        ))}
        {c.related?.map((e) => (
          <li key={e.id}>
            {[dateTime(e.at), nameOf(status, e.node), eventName(e)].join(" · ")}{" "}
            <EventDetails status={status} event={e} />
          </li>
        ))}
      </ul>
    </details>
  );
}

function rolledBackText(status: Status, c: Change): string {
  if (!c.undone?.length) return planned.includes(c.cause) ? "0" : t("notReportedBy", nameOf(status, c.old ?? 0));
  const total = c.undone.reduce((sum, u) => sum + u.discard.count, 0);
  if (c.undone.some((u) => !u.clean)) return t("notVerified", total);
  return total ? t("noneAcknowledged", total) : "0";
}

/** The phases shown. Promotion steps are short, so they are merged, except for the wait for the applier. */
const phaseNames = ["stalled", "earlier", "detected", "elected", "applied", "promotion"];
const phaseColors = [4, 6, 1, 3, 2, 0];

function Phases({ phases }: { phases: Schema["Phase"][] }) {
  const groupOf = (name: string) => (phaseNames.includes(name) ? name : "promotion");
  const parts = phaseNames
    .map((name, i) => ({
      name,
      color: phaseColors[i] ?? 0,
      seconds: phases.reduce((sum, p) => sum + (groupOf(p.name) === name ? p.took_ns / 1e9 : 0), 0),
    }))
    .filter((part) => part.seconds > 0);
  return (
    <>
      <div class="phases">
        {parts.map((p) => (
          <i key={p.name} style={{ flexGrow: p.seconds * 1e6, background: `var(--series-${p.color})` }} />
        ))}
      </div>
      <ul class="legend">
        {parts.map((p) => (
          <li key={p.name}>
            <Swatch color={p.color} />
            {term("phase", p.name)} <b>{duration(p.seconds)}</b>
          </li>
        ))}
      </ul>
    </>
  );
}
