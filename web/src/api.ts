// The client of the admin API. Its types are generated from docs/openapi.json.
import { t } from "./i18n";
import type { components, paths } from "./schema";

export type Schema = components["schemas"];
export type Status = Schema["Status"];
export type Member = Schema["MemberStatus"];

type Json<T> = { content: { "application/json": T } };
type Result<Operation> = Operation extends { responses: { 200: Json<infer T> } } ? T : never;
type Body<Operation> = Operation extends { requestBody: Json<infer T> } ? T : never;
type Query = Record<string, string | string[] | undefined>;

/** An error response from a node. Status 0 means that the request got no response. */
export class ApiError extends Error {
  constructor(
    readonly status: number,
    readonly problem: Schema["Problem"],
  ) {
    super(problem.reason);
  }
}

/** Converts any error that a request has thrown to an ApiError. */
export function asApiError(error: unknown): ApiError {
  return error instanceof ApiError
    ? error
    : new ApiError(0, { name: "no_response", reason: t("noResponse"), hint: t("noResponseHint") });
}

/** Whether the local gateway, 'phxsql console', serves the page. It uses plain HTTP; nodes use only HTTPS. */
export const viaGateway = location.protocol === "http:";

// A gateway's key expires when the gateway exits, so all tabs may share it. An API token is kept in one tab only.
const storage = viaGateway ? localStorage : sessionStorage;

export const hasCredential = () => storage.getItem("credential") !== null;
export const setCredential = (secret: string) => storage.setItem("credential", secret);
export const signOut = () => storage.removeItem("credential");

async function send(path: string, init: RequestInit, secret = storage.getItem("credential")): Promise<Response> {
  const response = await fetch(path, {
    ...init,
    credentials: "omit",
    cache: "no-store",
    headers: { Authorization: `Bearer ${secret}`, "Content-Type": "application/json", "Phxsql-By": "web console" },
  });
  if (response.ok) return response;
  const body: Partial<Schema["ErrorBody"]> = await response.json().catch(() => ({}));
  const error = new ApiError(response.status, body.error ?? { name: "http", reason: `HTTP ${response.status}` });
  if (response.status === 401) dispatchEvent(new CustomEvent("unauthenticated", { detail: error }));
  throw error;
}

/** Exchanges the code in the link that 'phxsql console' printed for the gateway's key, and stores the key. */
export async function redeem(code: string): Promise<void> {
  const { key }: { key: string } = await (await send("session", { method: "POST" }, code)).json();
  setCredential(key);
}

function url(path: string, query: Query): string {
  const pairs = Object.entries(query).flatMap(([key, values]) => [values].flat().flatMap((v) => (v ? [[key, v]] : [])));
  return `${path}?${new URLSearchParams(pairs)}`;
}

export async function get<P extends keyof paths>(
  path: P,
  query: Query = {},
  signal?: AbortSignal,
): Promise<Result<paths[P]["get"]>> {
  return (await send(url(path, query), { signal })).json();
}

export async function post<P extends keyof paths>(
  path: P,
  body: Body<paths[P]["post"]>,
): Promise<Result<paths[P]["post"]>> {
  return (await send(path, { method: "POST", body: JSON.stringify(body) })).json();
}

/** Yields the lines of a streamed response. It throws if the stream ends early. */
async function* lines<Line extends Pick<Schema["FindLine"], "end" | "error">>(
  path: keyof paths,
  query: Query,
  signal: AbortSignal,
): AsyncGenerator<Line> {
  const { body } = await send(url(path, query), { signal });
  const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let chunk = await reader?.read(); chunk && !chunk.done; chunk = await reader?.read()) {
    const texts = (rest + chunk.value).split("\n");
    rest = texts.pop() ?? "";
    for (const text of texts) {
      const line: Line = JSON.parse(text);
      if (line.end) return;
      if (line.error) throw new ApiError(500, line.error);
      yield line;
    }
  }
  throw new Error("the stream was interrupted");
}

/** Yields the changes in the log that match a query. */
export async function* findChanges(query: Query, signal: AbortSignal): AsyncGenerator<Schema["LogChange"]> {
  for await (const { change } of lines<Schema["FindLine"]>("/v1/log/find", query, signal)) if (change) yield change;
}

/** Returns the slow queries that match, and the reasons why some may be missing. */
export async function slowQueries(query: Query, signal: AbortSignal) {
  const entries: Schema["ClientRecord"][] = [];
  const incomplete: string[] = [];
  for await (const { record } of lines<Schema["SlowLogLine"]>("/v1/slow-log", query, signal)) {
    if (record?.event === "incomplete") incomplete.push(record.reason ?? "");
    else if (record) entries.push(record);
  }
  return { entries, incomplete };
}
