import type { ComponentChildren } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { type ApiError, asApiError } from "../api";
import type { PageProps } from "../cluster";
import { t } from "../i18n";
import { Failure } from "./basics";

interface Props {
  title: string;
  onClose: () => void;
  children: ComponentChildren;
  /** The action to confirm; its run function returns the success message. Omit it for an information dialog. */
  action?: { label: string; disabled?: boolean; run: () => Promise<string> };
  /** Shown below the success message. */
  details?: ComponentChildren;
}

/** A modal dialog that describes an action, asks for confirmation, and then shows the result. */
export function Dialog({ title, onClose, children, action, details }: Props) {
  const element = useRef<HTMLDialogElement>(null);
  const id = useId();
  const [state, setState] = useState<{ busy?: boolean; done?: string; error?: ApiError }>({});
  useLayoutEffect(() => element.current?.showModal(), []);

  async function run() {
    setState({ busy: true });
    try {
      setState({ done: await action?.run() });
    } catch (error) {
      setState({ error: asApiError(error) });
    }
  }
  const unknown = state.error && (state.error.status === 0 || state.error.status >= 500);
  return (
    <dialog ref={element} aria-labelledby={id} onClose={onClose} onCancel={(e) => state.busy && e.preventDefault()}>
      <h2 id={id}>{title}</h2>
      {state.done ? <output class="notice good">{state.done}</output> : children}
      {state.done && details}
      {state.error && <Failure problem={state.error.problem} />}
      {unknown && <p>{t("outcomeUnknown")}</p>}
      <footer>
        <button type="button" disabled={state.busy} onClick={() => element.current?.close()}>
          {t(action && !state.done ? "cancel" : "close")}
        </button>
        {action && !state.done && (
          <button type="button" class="primary" disabled={state.busy || action.disabled} onClick={run}>
            {state.busy ? t("working") : action.label}
          </button>
        )}
      </footer>
    </dialog>
  );
}

/** A button that requires a role. If the user lacks the role, the button is disabled and shows the reason. */
export function Guarded(
  props: Pick<PageProps, "may"> & { needs: "operator" | "admin"; label: string; onClick: () => void },
) {
  const allowed = props.may(props.needs);
  return (
    <button
      type="button"
      disabled={!allowed}
      title={allowed ? undefined : t("needsRole", props.needs)}
      onClick={props.onClick}
    >
      {props.label}
    </button>
  );
}
