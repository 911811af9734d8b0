import { useState } from "preact/hooks";
import { localInput } from "../format";
import { t } from "../i18n";
import { Field, onFields } from "./basics";

/** The query parameters of a time range. */
export type Range = { last: string } | { from: string; to: string };

const presets = { "5m": "5 min", "1h": "1 h", "6h": "6 h", "24h": "24 h" };

export const between = (from: string | number, to: string | number): Range => ({
  from: new Date(from).toISOString(),
  to: new Date(to).toISOString(),
});

/** Returns the polling interval for a time range. Longer ranges have coarser data, which changes less often. */
export const intervalOf = (range: Range, shortest: number) =>
  "last" in range && range.last === "5m" ? shortest : 15_000;

export function RangePicker({ range, onChange }: { range: Range; onChange: (range: Range) => void }) {
  const [editing, setEditing] = useState(false);
  const custom = "from" in range;
  const choose = (chosen: Range) => {
    setEditing(false);
    onChange(chosen);
  };
  const [opened] = useState(Date.now);
  return (
    <div class="range">
      {(editing || custom) && (
        <form
          class="fields"
          key={JSON.stringify(range)}
          onSubmit={onFields((f) => choose(between(f("from"), f("to"))))}
        >
          <Field label={t("from")}>
            <input
              name="from"
              type="datetime-local"
              step={1}
              required
              defaultValue={localInput(custom ? range.from : opened - 3_600_000)}
            />
          </Field>
          <Field label={t("to")}>
            <input
              name="to"
              type="datetime-local"
              step={1}
              required
              defaultValue={localInput(custom ? range.to : opened)}
            />
          </Field>
          <button type="submit">{t("apply")}</button>
        </form>
      )}
      <fieldset class="segments" aria-label={t("timeRange")}>
        {Object.entries(presets).map(([last, label]) => (
          <button
            key={last}
            type="button"
            aria-pressed={!custom && range.last === last}
            onClick={() => choose({ last })}
          >
            {label}
          </button>
        ))}
        <button type="button" aria-pressed={custom} onClick={() => setEditing(true)}>
          {t("custom")}
        </button>
      </fieldset>
    </div>
  );
}
