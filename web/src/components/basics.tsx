import type { ComponentChildren } from "preact";
import { useId, useState } from "preact/hooks";
import type { Schema } from "../api";
import { errors } from "../chinese/errors";
import { problems } from "../chinese/problems";
import type { Tone } from "../cluster";
import { clock, percent } from "../format";
import { t } from "../i18n";
import type { Polled } from "../poll";
import { inChinese } from "./servertext";

type Parent = { children?: ComponentChildren };

export function Panel(props: Parent & { title: string; tools?: ComponentChildren; wide?: boolean }) {
  const id = useId();
  return (
    <section class={props.wide ? "panel wide" : "panel"} aria-labelledby={id}>
      <header>
        <h2 id={id}>{props.title}</h2>
        {props.tools}
      </header>
      {props.children}
    </section>
  );
}

export const Badge = ({ tone, children }: Parent & { tone: Tone }) => <span class={`badge ${tone}`}>{children}</span>;

export function Stat(props: { label: string; value: string; note?: string; tone?: Tone }) {
  return (
    <dl class={`stat ${props.tone ?? "plain"}`}>
      <dt>{props.label}</dt>
      <dd class="value">{props.value}</dd>
      <dd class="note">{props.note}</dd>
    </dl>
  );
}

export function Facts({ items }: { items: [string, ComponentChildren][] }) {
  return (
    <dl class="facts">
      {items.map(([label, value]) =>
        value === undefined || value === "" ? null : (
          <div key={label}>
            <dt>{label}</dt>
            <dd>{value}</dd>
          </div>
        ),
      )}
    </dl>
  );
}

export function Empty({ text, children }: Parent & { text: string }) {
  return (
    <div class="empty">
      <p>{text}</p>
      {children}
    </div>
  );
}

/** Translates the name of an error. The node's own text stays visible, because it says what to correct. */
const meaningOf = ({ name }: Schema["Problem"]) => inChinese(errors, name) ?? inChinese(problems, name)?.[0];

export function Failure({ problem }: { problem: Schema["Problem"] }) {
  const meaning = meaningOf(problem);
  return (
    <div class="notice bad" role="alert">
      <strong>{meaning ?? problem.reason}</strong>
      {meaning && <p lang="en">{problem.reason}</p>}
      {problem.hint && <p>{problem.hint}</p>}
    </div>
  );
}

/** Explains why a result is incomplete: in a footnote, or in a warning if the result would be misleading. */
export function Incomplete({ reasons, serious }: { reasons?: string[]; serious?: boolean }) {
  if (!reasons?.length) return null;
  return <p class={serious ? "notice warn" : "footnote"}>{t("incomplete", reasons.join("; "))}</p>;
}

/** Shows polled data, with a notice if the data is missing or stale. */
export function Live<T>({ of, children }: { of: Polled<T>; children: (data: T) => ComponentChildren }) {
  if (of.data === undefined) return of.error ? <Failure problem={of.error.problem} /> : <Empty text={t("loading")} />;
  return (
    <>
      {of.staleSince && (
        <output class="notice warn">
          <strong>{t("stale", clock(of.staleSince))}</strong> {of.error && meaningOf(of.error.problem)}{" "}
          {of.error?.problem.reason} {of.error?.problem.hint}
        </output>
      )}
      <div class={of.staleSince ? "live stale" : "live"}>{children(of.data)}</div>
    </>
  );
}

export interface Column<Row> {
  title: string;
  cell: (row: Row) => ComponentChildren;
  kind?: "number" | "grow" | "tight";
  /** In a card, the cell is the heading. */
  heads?: boolean;
}

interface TableProps<Row> {
  rows: Row[];
  columns: Column<Row>[];
  keyOf: (row: Row) => string | number;
  /** On a narrow screen, each row becomes a card with labeled cells, so that nothing scrolls sideways. */
  cards?: boolean;
}

export function Table<Row>(props: TableProps<Row>) {
  const classOf = (c: Column<Row>) => [c.kind, c.heads && "heads"].filter(Boolean).join(" ");
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: it scrolls with the arrow keys
    <div class="scroll" tabIndex={0}>
      <table class={props.cards ? "cards" : undefined}>
        <thead>
          <tr>
            {props.columns.map((c) => (
              <th key={c.title} class={c.kind} scope="col">
                {c.title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {props.rows.map((row) => (
            <tr key={props.keyOf(row)}>
              {props.columns.map((c) => (
                <td key={c.title} class={classOf(c)} data-title={c.title}>
                  {c.cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

export function Progress({ label, ratio }: { label: string; ratio?: number }) {
  return (
    <span class="progress">
      {ratio === undefined ? <progress aria-label={label} /> : <progress aria-label={label} value={ratio} />}
      {ratio !== undefined && percent(Math.min(1, ratio))}
    </span>
  );
}

/** Shows a shell command with a button that copies it. */
export function Command({ text }: { text: string }) {
  const [copied, setCopied] = useState("");
  return (
    <div class="command">
      <code>{text}</code>
      <button type="button" onClick={() => navigator.clipboard.writeText(text).then(() => setCopied(text))}>
        {t(copied === text ? "copied" : "copy")}
      </button>
    </div>
  );
}

export function Field({ label, children }: Parent & { label: string }) {
  return (
    // biome-ignore lint/a11y/noLabelWithoutControl: the child is the control
    <label class="field">
      <span>{label}</span>
      {children}
    </label>
  );
}

/** Returns a submit handler that calls the given function with a lookup for the form's text fields. */
export function onFields(handle: (field: (name: string) => string) => void) {
  return (event: SubmitEvent & { currentTarget: HTMLFormElement }) => {
    event.preventDefault();
    const data = new FormData(event.currentTarget);
    handle((name) => String(data.get(name) ?? "").trim());
  };
}
