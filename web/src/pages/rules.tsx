import { useState } from "preact/hooks";
import { get, post, type Schema } from "../api";
import type { PageProps } from "../cluster";
import { Badge, Empty, Field, Incomplete, Live, Panel, Table } from "../components/basics";
import { Dialog, Guarded } from "../components/dialog";
import { count, dateTime, duration } from "../format";
import { t } from "../i18n";
import { usePoll } from "../poll";
import { readable, shortDigest } from "../statements";

type Rule = Schema["RuleStatus"];
type Statement = Pick<Schema["StatementStats"], "digest" | "schema" | "text" | "truncated" | "system">;

const by = "web console";

/** The limits that the dialog offers: their labels, and the units and defaults of their values. */
const limits = {
  concurrency: { label: "limitConcurrency", unit: "unitStatements", value: "2", least: 1 },
  rate: { label: "limitRate", unit: "unitPerSecond", value: "10", least: 0.001 },
  timeout_seconds: { label: "limitTimeout", unit: "unitSeconds", value: "5", least: 0.1 },
  refuse: { label: "limitRefuse", unit: undefined, value: "", least: 0 },
} as const;
type Limit = keyof typeof limits;

/** Appends to a success message what the members have not confirmed. */
const outcome = (message: string, { incomplete }: Schema["RuleResult"]) =>
  incomplete?.length ? `${message} ${t("incomplete", incomplete.join("; "))}` : message;

/** Offers to limit a statement. It is absent for the rows that no rule can match. */
export function LimitButton({ may, of, onClick }: Pick<PageProps, "may"> & { of: Statement; onClick: () => void }) {
  if (of.system || !/^[0-9a-f]+$/.test(of.digest)) return null;
  return <Guarded may={may} needs="operator" label={t("limit")} onClick={onClick} />;
}

export function LimitDialog({ statement: s, onClose }: { statement: Statement; onClose: () => void }) {
  const [name, setName] = useState(`limit-${shortDigest(s)}`);
  const [limit, setLimit] = useState<Limit>("concurrency");
  const [value, setValue] = useState<string>(limits.concurrency.value);
  const [database, setDatabase] = useState(s.schema);
  const [countOnly, setCountOnly] = useState(false);
  const { unit, least } = limits[limit];
  const valid = !unit || (Number(value) >= least && (limit !== "concurrency" || Number.isInteger(Number(value))));
  const run = async () => {
    const rule = { name, digest: s.digest, database, count_only: countOnly, [limit]: unit ? Number(value) : true };
    return outcome(t(countOnly ? "ruleCounts" : "ruleEnforced", name), await post("/v1/rules", { ...rule, by }));
  };
  const choose = (chosen: Limit) => {
    setLimit(chosen);
    setValue(limits[chosen].value);
  };
  return (
    <Dialog title={t("limitTitle")} onClose={onClose} action={{ label: t("addRule"), disabled: !name || !valid, run }}>
      <pre>{readable(s)}</pre>
      <div class="fields">
        <Field label={t("limits")}>
          <select value={limit} onChange={(e) => choose(e.currentTarget.value as Limit)}>
            {Object.entries(limits).map(([key, { label }]) => (
              <option key={key} value={key}>
                {t(label)}
              </option>
            ))}
          </select>
        </Field>
        {unit && (
          <Field label={t(unit)}>
            <input
              type="number"
              min={least}
              step="any"
              value={value}
              onInput={(e) => setValue(e.currentTarget.value)}
            />
          </Field>
        )}
      </div>
      <div class="fields">
        <Field label={t("ruleName")}>
          <input value={name} onInput={(e) => setName(e.currentTarget.value.trim())} />
        </Field>
        <Field label={t("ruleDatabase")}>
          <input value={database} placeholder={t("anyDatabase")} onInput={(e) => setDatabase(e.currentTarget.value)} />
        </Field>
      </div>
      <label>
        <input type="checkbox" checked={countOnly} onChange={() => setCountOnly(!countOnly)} /> {t("countOnlyOption")}
      </label>
      <p>{t(countOnly ? "countEffect" : "enforceEffect")}</p>
    </Dialog>
  );
}

function conditionsOf(r: Rule): string {
  const statement = r.statement && readable({ digest: "any", text: r.statement });
  const kind = r.kind && t(r.kind === "write" ? "kindWrites" : "kindReads");
  const parts = [kind, r.user && `${t("user")} ${r.user}`, r.database && `${t("schema")} ${r.database}`, statement];
  return parts.filter(Boolean).join(" · ") || t("everything");
}

function limitsOf(r: Rule): string {
  const parts = [
    r.refuse && t("limitRefuse"),
    r.expires && t("expiresAt", dateTime(r.expires)),
    r.concurrency && t("concurrencyIs", r.concurrency),
    r.rate && t("rateIs", r.rate),
    r.wait_seconds !== undefined && t("waitIs", duration(r.wait_seconds)),
    r.timeout_seconds && t("timeoutIs", duration(r.timeout_seconds)),
    r.idle_transaction_seconds && t("idleTransactionIs", duration(r.idle_transaction_seconds)),
  ];
  return parts.filter(Boolean).join(", ");
}

/** Lists the rules with their counts. A change of the revision reloads them. */
export function Rules({ may, revision }: Pick<PageProps, "may"> & { revision: unknown }) {
  const rules = usePoll((signal) => get("/v1/rules", {}, signal), 3000, revision, true);
  const [opened, setOpened] = useState<{ rule: Rule; remove: boolean }>();
  const close = () => {
    setOpened(undefined);
    rules.refresh();
  };
  const actions = (rule: Rule) => (
    <>
      <Guarded
        may={may}
        needs="operator"
        label={t(rule.count_only ? "enforce" : "onlyCount")}
        onClick={() => setOpened({ rule, remove: false })}
      />{" "}
      <Guarded may={may} needs="operator" label={t("remove")} onClick={() => setOpened({ rule, remove: true })} />
    </>
  );
  const mode = (r: Rule) => (
    <Badge tone={r.count_only ? "info" : "warn"}>{t(r.count_only ? "counting" : "enforced")}</Badge>
  );
  return (
    <Panel title={t("rules")}>
      <Live of={rules}>
        {(data) => (
          <>
            {data.rules?.length ? (
              <Table
                rows={data.rules}
                keyOf={(r) => r.name}
                columns={[
                  { title: t("name"), kind: "tight", cell: (r) => r.name },
                  { title: t("state"), kind: "tight", cell: mode },
                  {
                    title: t("matches"),
                    kind: "grow",
                    cell: (r) => (
                      <span class="sql" title={conditionsOf(r)}>
                        {conditionsOf({ ...r, statement: r.summary || r.statement })}
                      </span>
                    ),
                  },
                  { title: t("limits"), cell: limitsOf },
                  ...(["matched", "delayed", "refused", "ended"] as const).map((key) => ({
                    title: t(key),
                    kind: "number" as const,
                    cell: (r: Rule) => count(r.counts[key]),
                  })),
                  { title: t("action"), kind: "number", cell: actions },
                ]}
              />
            ) : (
              <Empty text={t("noRules")} />
            )}
            {data.rules?.some((r) => r.count_only) && <p class="footnote">{t("countingNote")}</p>}
            <Incomplete reasons={data.incomplete} serious={!!data.rules?.length} />
          </>
        )}
      </Live>
      {opened && <ChangeRule {...opened} onClose={close} />}
    </Panel>
  );
}

function ChangeRule({ rule, remove, onClose }: { rule: Rule; remove: boolean; onClose: () => void }) {
  const { name, count_only: counting } = rule;
  const [title, effect, done] = remove
    ? (["removeRule", "removeEffect", "ruleRemoved"] as const)
    : counting
      ? (["enforceRule", "enforceEffect", "ruleEnforced"] as const)
      : (["countRule", "countEffect", "ruleCounts"] as const);
  const run = async () => {
    const request = remove
      ? post("/v1/rules/remove", { name, by })
      : post("/v1/rules/mode", { name, by, count_only: !counting });
    return outcome(t(done, name), await request);
  };
  return (
    <Dialog title={`${t(title)}: ${name}`} onClose={onClose} action={{ label: t(title), run }}>
      <pre>{conditionsOf(rule)}</pre>
      <p>{limitsOf(rule)}</p>
      <p>{t(effect)}</p>
    </Dialog>
  );
}
