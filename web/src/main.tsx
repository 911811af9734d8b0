// Signs in, and then shows the console.
import "uplot/dist/uPlot.min.css";
import "./style.css";
import { render } from "preact";
import { useEffect, useState } from "preact/hooks";
import {
  ApiError,
  asApiError,
  get,
  hasCredential,
  redeem,
  type Schema,
  setCredential,
  signOut,
  viaGateway,
} from "./api";
import { Command, Failure, Field, onFields } from "./components/basics";
import { t } from "./i18n";
import { Preferences } from "./preferences";
import { Shell } from "./shell";

type State = { caller?: Schema["CallerInfo"]; error?: ApiError };

/** Redeems the sign-in code in the URL, if any, and asks the API who the stored credential belongs to. */
async function identify(): Promise<State> {
  const code = /^#code=(\w+)$/.exec(location.hash)?.[1];
  try {
    if (code) {
      history.replaceState(null, "", location.pathname);
      // Ignore a failure if a credential is already stored: this browser may have used the link before.
      await redeem(code).catch((error) => hasCredential() || Promise.reject(error));
    }
    return hasCredential() ? { caller: await get("/v1/caller") } : {};
  } catch (error) {
    return { error: asApiError(error) };
  }
}

function App() {
  const [state, setState] = useState<State>();
  const [, setRevision] = useState(0);
  const redraw = () => setRevision((n) => n + 1);
  useEffect(() => {
    const refused = (event: Event) =>
      event instanceof CustomEvent && event.detail instanceof ApiError && setState({ error: event.detail });
    identify().then((found) => {
      setState(found);
      addEventListener("unauthenticated", refused);
    });
    addEventListener("hashchange", () => location.hash.startsWith("#code=") && location.reload());
  }, []);

  if (!state) return null;
  if (state.caller) {
    const leave = () => {
      signOut();
      setState({});
    };
    return <Shell caller={state.caller} onSignOut={leave} onPreferences={redraw} />;
  }
  const useToken = onFields((field) => {
    // Replace characters other than printable ASCII, which cannot be sent in an HTTP header.
    setCredential(field("token").replace(/[^ -~]/g, "?"));
    identify().then(setState);
  });
  return (
    <main class="sign-in panel">
      <h1 class="brand">
        <img src="icon.svg" alt="" /> PhxSQL
      </h1>
      {state.error && <Failure problem={state.error.problem} />}
      <p>{t(viaGateway ? "signInByLink" : "signInByToken")}</p>
      <Command text={viaGateway ? "phxsql console" : "phxsql token create --access viewer"} />
      {!viaGateway && (
        <form class="fields" onSubmit={useToken}>
          <Field label={t("token")}>
            <input name="token" type="password" autocomplete="off" required />
          </Field>
          <button type="submit" class="primary">
            {t("signIn")}
          </button>
        </form>
      )}
      <div class="buttons">
        <Preferences onChange={redraw} />
      </div>
    </main>
  );
}

const root = document.getElementById("app");
if (root) render(<App />, root);
