import { useState } from "preact/hooks";
import { get, post, type Schema } from "../api";
import { settings as chinese } from "../chinese/settings";
import { membersOf, nameOf, type PageProps } from "../cluster";
import { Badge, Empty, Facts, Field, Live, Panel, Table } from "../components/basics";
import { Dialog, Guarded } from "../components/dialog";
import { inChinese } from "../components/servertext";
import { dateTime } from "../format";
import { t, term } from "../i18n";
import { usePoll } from "../poll";

type Setting = Schema["Setting"];

export function Settings({ status, may }: PageProps) {
  const version = membersOf(status).find((m) => m.id === status.self)?.settings_at;
  const settings = usePoll((signal) => get("/v1/config", {}, signal), 10_000, version, true);
  const history = usePoll((signal) => get("/v1/config/history", {}, signal), 60_000, version, true);
  const [filter, setFilter] = useState("");
  const [editing, setEditing] = useState<Setting>();
  const search = (
    <input
      type="search"
      aria-label={t("filterSettings")}
      placeholder={t("filterSettings")}
      onInput={(e) => setFilter(e.currentTarget.value)}
    />
  );
  return (
    <div class="columns">
      <Panel title={t("settings")} tools={search}>
        <Live of={settings}>
          {(data) => (
            <>
              {!!data.waiting?.length && (
                <p class="notice warn">{t("notAppliedOn", data.waiting.map((id) => nameOf(status, id)).join(", "))}</p>
              )}
              <Table
                cards
                rows={data.settings?.filter((s) => s.key.includes(filter.trim().toLowerCase())) ?? []}
                keyOf={(s) => s.key}
                columns={[
                  {
                    title: t("setting"),
                    heads: true,
                    cell: (s) => (
                      <>
                        <code class="key">{s.key}</code>
                        <p class="footnote">
                          <Description of={s} />
                        </p>
                      </>
                    ),
                  },
                  { title: t("value"), cell: (s) => <code class="setting">{s.value}</code> },
                  {
                    title: t("origin"),
                    kind: "tight",
                    cell: (s) => <Badge tone={s.from === "default" ? "plain" : "info"}>{term("origin", s.from)}</Badge>,
                  },
                  {
                    title: t("action"),
                    kind: "number",
                    cell: (s) => (
                      <Guarded may={may} needs="operator" label={t("change")} onClick={() => setEditing(s)} />
                    ),
                  },
                ]}
              />
            </>
          )}
        </Live>
      </Panel>
      <Panel title={t("settingsHistory")}>
        <Live of={history}>{({ changes }) => <History changes={changes ?? []} />}</Live>
      </Panel>
      {editing && <Edit setting={editing} onClose={() => setEditing(undefined)} />}
    </div>
  );
}

function Description({ of: s }: { of: Setting }) {
  const option = /^engine\.options\.(.+)/.exec(s.key)?.[1];
  const text = option ? t("mysqldOption", option) : inChinese(chinese, s.key);
  return text ? <span>{text}</span> : <span lang="en">{s.description}</span>;
}

function History({ changes }: { changes: Schema["SettingsChange"][] }) {
  const lines = (c: Schema["SettingsChange"]) => [
    ...Object.entries(c.set ?? {}).flatMap(([key, value]) => (c.internal?.includes(key) ? [] : `${key} = ${value}`)),
    ...(c.unset ?? []).flatMap((key) => (c.internal?.includes(key) ? [] : t("wasUnset", key))),
  ];
  const rows = changes.filter((c) => lines(c).length).toReversed();
  if (!rows.length) return <Empty text={t("noSettingChanges")} />;
  return (
    <Table
      cards
      rows={rows}
      keyOf={(c) => c.instance}
      columns={[
        {
          title: t("time"),
          heads: true,
          kind: "tight",
          cell: (c) => (
            <>
              {dateTime(c.time)}
              <p class="muted">{c.by}</p>
            </>
          ),
        },
        { title: t("settings"), cell: (c) => <code class="lines">{lines(c).join("\n")}</code> },
      ]}
    />
  );
}

function Edit({ setting: s, onClose }: { setting: Setting; onClose: () => void }) {
  const [value, setValue] = useState(s.value);
  const [unset, setUnset] = useState(false);
  const run = async () => {
    await post("/v1/config/change", {
      ...(unset ? { unset: [s.key] } : { set: { [s.key]: value } }),
      by: "web console",
    });
    return t("settingChanged", s.key);
  };
  return (
    <Dialog
      title={s.key}
      onClose={onClose}
      action={{ label: t("applyToAll"), disabled: value === s.value && !unset, run }}
    >
      <p>
        <Description of={s} />
      </p>
      <Facts
        items={[
          [t("currentValue"), s.value],
          [t("defaultValue"), s.default],
        ]}
      />
      <Field label={t("newValue")}>
        <input value={value} disabled={unset} onInput={(e) => setValue(e.currentTarget.value)} />
      </Field>
      {s.from === "cluster" && (
        <label>
          <input type="checkbox" checked={unset} onChange={() => setUnset(!unset)} /> {t("unsetSetting")}
        </label>
      )}
    </Dialog>
  );
}
