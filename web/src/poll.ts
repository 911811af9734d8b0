import { useEffect, useState } from "preact/hooks";
import { type ApiError, asApiError } from "./api";

export interface Polled<T> {
  data?: T;
  /** Why the last request failed. */
  error?: ApiError;
  /** The time at which the data arrived. It is set only if the data is stale. */
  staleSince?: number;
  refresh: () => void;
}

/** After "patience" milliseconds, a pending request marks the data as stale. After "timeout", it is aborted. */
const patience = 4000;
const timeout = 30_000;

/**
 * Reloads data periodically while the page is visible. When the key changes, the data for the old key is
 * dropped, unless the parameter "keep" is set.
 */
export function usePoll<T>(
  load: (signal: AbortSignal) => Promise<T>,
  interval: number | ((data?: T) => number),
  key: unknown = "",
  keep = false,
): Polled<T> {
  const [state, setState] = useState<{ key: unknown; data?: T; error?: ApiError; at?: number; late?: boolean }>({
    key,
  });
  const [round, setRound] = useState(0);

  useEffect(() => {
    const ended = new AbortController();
    let timer = 0;
    const update = (change: Partial<typeof state>) =>
      ended.signal.aborted || setState((old) => ({ ...(keep || old.key === key ? old : {}), key, ...change }));
    async function run() {
      if (document.hidden) {
        update({ late: true });
        document.addEventListener("visibilitychange", run, { once: true, signal: ended.signal });
        return;
      }
      timer = setTimeout(() => update({ late: true }), patience);
      let data: T | undefined;
      try {
        data = await load(AbortSignal.any([ended.signal, AbortSignal.timeout(timeout)]));
        update({ data, at: Date.now(), error: undefined, late: false });
      } catch (error) {
        update({ error: asApiError(error) });
      }
      clearTimeout(timer);
      if (!ended.signal.aborted) timer = setTimeout(run, typeof interval === "number" ? interval : interval(data));
    }
    run();
    return () => {
      ended.abort();
      clearTimeout(timer);
    };
  }, [key, interval, round]);

  const refresh = () => setRound((n) => n + 1);
  if (!keep && state.key !== key) return { refresh };
  return {
    data: state.data,
    error: state.error,
    staleSince: state.error || state.late ? state.at : undefined,
    refresh,
  };
}
