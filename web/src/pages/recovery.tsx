import { useState } from "preact/hooks";
import { get, post, type Schema, type Status } from "../api";
import { backupOf, nameOf, type PageProps } from "../cluster";
import { Command, Empty, Facts, Failure, Field, Live, Panel, Progress } from "../components/basics";
import { Dialog, Guarded } from "../components/dialog";
import { ago, bytes, dateTime, localInput, shellWord } from "../format";
import { t } from "../i18n";
import { usePoll } from "../poll";
import { Changes } from "./changes";

const setUp = "phxsql backup key backup.key\nphxsql config set backup.public_key age1... backup.target /mnt/backup";

const tasks = {
  backUpNow: { path: "/v1/backups/now", effect: "backUpEffect" },
  verifyNow: { path: "/v1/backups/verify", effect: "verifyEffect" },
} as const;

async function loadBackups(signal: AbortSignal) {
  const [list, config] = await Promise.all([get("/v1/backups", {}, signal), get("/v1/config", {}, signal)]);
  return { list, encrypted: !config.settings?.some((s) => s.key === "backup.public_key" && s.value === "none") };
}

export function Recovery({ status, may }: PageProps) {
  const backup = backupOf(status);
  // Listing the backups is expensive, so the list is reloaded early only when this summary of the status changes.
  const version = `${backup?.target} ${backup?.copied} ${backup?.trial?.at} ${backup?.defects} ${!backup?.at}`;
  const list = usePoll(loadBackups, 60_000, version, true);
  const [task, setTask] = useState<keyof typeof tasks>();
  const unconfigured = list.error?.problem.name === "no_backup_target";
  const buttons = (["backUpNow", "verifyNow"] as const).map((key) => (
    <Guarded key={key} may={may} needs="operator" label={t(key)} onClick={() => setTask(key)} />
  ));
  return (
    <>
      <Panel title={t("pointInTime")} tools={!unconfigured && <div class="buttons">{buttons}</div>}>
        {unconfigured ? (
          <Empty text={t("setUpBackups")}>
            <Command text={setUp} />
          </Empty>
        ) : (
          <Live of={list}>{(data) => <Backups status={status} {...data} />}</Live>
        )}
      </Panel>
      <Changes may={may} />
      {task && (
        <Dialog
          title={t(task)}
          onClose={() => setTask(undefined)}
          action={{
            label: t("start"),
            run: async () => t("startedOn", nameOf(status, (await post(tasks[task].path, {})).member)),
          }}
        >
          <p>{t(tasks[task].effect)}</p>
        </Dialog>
      )}
    </>
  );
}

function Backups({ status, list, encrypted }: { status: Status; list: Schema["BackupList"]; encrypted: boolean }) {
  const own = list.clusters?.find((cluster) => cluster.self);
  const backup = backupOf(status);
  const { copying, trying } = backup ?? {};
  const copied = copying ? (copying.staged ?? copying.bytes) + copying.bytes : 0;
  const trial = backup?.trial ?? own?.trial;
  const defects = [own?.unrestorable, trial?.wrong, backup?.verification?.error, ...(own?.defects ?? [])];
  return (
    <>
      {[...new Set(defects)].map(
        (reason) =>
          reason && <Failure key={reason} problem={{ name: "backup_not_restorable", reason, hint: t("defectHint") }} />,
      )}
      <Facts
        items={[
          [t("target"), list.target],
          [t("fullBackups"), own && `${own.copies} · ${bytes(own.copy_bytes)}`],
          [t("archivedLog"), own && bytes(own.log_bytes)],
          [
            t("lastFullBackup"),
            copying ? (
              <Progress key="p" label={t("lastFullBackup")} ratio={copied / (2 * copying.total || 1)} />
            ) : (
              backup?.copied && ago(backup.copied, status.time)
            ),
          ],
          [
            t("trialRestore"),
            trying
              ? t("working")
              : trial
                ? t(trial.wrong ? "failedAt" : "passedAt", ago(trial.at, status.time))
                : t("noTrial"),
          ],
        ]}
      />
      {own?.ranges?.length ? (
        <Ranges
          ranges={own.ranges}
          newest={backup?.unrestorable ? undefined : backup?.at}
          trial={trial}
          command={`phxsql restore --from ${shellWord(list.target)} --cluster ${shellWord(own.cluster)}${encrypted ? " --key-file backup.key" : ""}`}
        />
      ) : (
        <Empty text={t("firstBackup")} />
      )}
    </>
  );
}

interface RangesProps {
  ranges: Schema["BackupRange"][];
  /** The current end of the last range, which may be newer than the listed end. */
  newest?: string;
  trial?: Schema["BackupTrial"];
  command: string;
}

/** Draws the restorable time ranges, and shows the restore command for the selected second. */
function Ranges(props: RangesProps) {
  const ranges = props.ranges.map((r, i, all) => ({
    from: Math.ceil(Date.parse(r.from) / 1000),
    to: Math.floor(Math.max(Date.parse(r.to), Date.parse((i === all.length - 1 && props.newest) || r.to)) / 1000),
  }));
  const [first, last] = [ranges[0]?.from ?? 0, ranges.at(-1)?.to ?? 0];
  const [chosen, setChosen] = useState<number>();
  // Keep the typed text separately, so that it is not overwritten when the range grows during typing.
  const [typed, setTyped] = useState<string>();
  const point = chosen ?? last;
  const at = (second: number) => `${(100 * (second - first)) / Math.max(1, last - first)}%`;
  const tried = props.trial ? Date.parse(props.trial.at) / 1000 : 0;
  const when =
    chosen === undefined
      ? "--latest"
      : `--at '${new Date(point * 1000).toISOString().slice(0, 19).replace("T", " ")} UTC'`;
  return (
    <>
      <div class="ranges">
        {ranges.map((r) => (
          <i key={r.from} style={{ left: at(r.from), right: `calc(100% - ${at(Math.max(r.to, first + 1))})` }} />
        ))}
        {tried >= first && (
          <b
            class={props.trial?.wrong ? "bad" : "good"}
            title={t("trialRestore")}
            style={{ left: at(Math.min(tried, last)) }}
          />
        )}
        <input
          type="range"
          aria-label={t("restorePoint")}
          aria-valuetext={dateTime(point * 1000)}
          min={first}
          max={last}
          value={point}
          onInput={(e) => setChosen(e.currentTarget.valueAsNumber)}
        />
      </div>
      <p class="ends muted">
        <span>{dateTime(first * 1000)}</span>
        <span>{dateTime(last * 1000)}</span>
      </p>
      {ranges.slice(1).map((r, i) => (
        <p key={r.from} class="notice warn">
          {t("gap", dateTime((ranges[i]?.to ?? 0) * 1000), dateTime(r.from * 1000))}
        </p>
      ))}
      <div class="fields">
        <Field label={t("restoreTo")}>
          <input
            type="datetime-local"
            step={1}
            value={typed ?? localInput(point * 1000)}
            onFocus={(e) => setTyped(e.currentTarget.value)}
            onBlur={() => setTyped(undefined)}
            onInput={({ currentTarget: { value } }) => {
              setTyped(value);
              setChosen(Date.parse(value) / 1000 || undefined);
            }}
          />
        </Field>
        {chosen === undefined || ranges.some((r) => r.from <= point && point <= r.to) ? (
          <Command text={`${props.command} \\\n  ${when} --dir ./restored`} />
        ) : (
          <p class="notice warn">{t("notRestorable")}</p>
        )}
      </div>
    </>
  );
}
