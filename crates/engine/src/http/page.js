// The status page. It renders /status and /history, and inserts their data only as text nodes, never as markup.

/**
 * @typedef {{state: string, since: ?string, reason: ?string}} Link
 * @typedef {{code: ?string, reason: string, way_out: string, target?: string}} Problem
 * @typedef {{table: string, state: string, targets: string[], snapshot_rows?: number, snapshot_percent?: number, changes?: number,
 *   last_change?: string, lag_seconds?: number, reason?: string, quarantine?: Problem[],
 *   verified?: {proved_since: ?string, differing: number}}} Table
 * @typedef {{tables_left: number, rows: number, bytes: number, estimated_rows: number, estimated_bytes: number, percent: ?number,
 *   rows_per_second: number, seconds_left: ?number}} Snapshot
 * @typedef {{pipeline: string, state: string, doing: ?string, paused: {stream: boolean, snapshots: boolean}, source: Link, doris: ?Link,
 *   store: ?Link, owner: ?string, standbys: ?string[],
 *   lag_seconds: ?number, backlog_bytes: ?number, last_commit: ?string, log_retention_seconds: ?number, snapshot: ?Snapshot,
 *   disk: ?{free_bytes: number, size_bytes: number}, position: ?string, durable: string, tables: Table[]}} Status
 * @typedef {{time: number, lag_seconds: ?number, changes: number, snapshot_rows: number, loads: number}} Sample
 */

const REFRESH_MS = 2000;
const MOST_TABLES = 200;
const MOST_PROBLEMS = 10;
/** From the most urgent to the least. */
const TONES = {
  bad: ["unavailable", "waiting", "quarantined", "refused", "unreachable"],
  warn: ["paused", "stopping", "unknown", "none"],
  busy: ["starting", "standby", "snapshot", "resync", "requested", "adding"],
  good: ["running", "connected", "live"],
};

/** @type {Table[]} */
let tables = [];
/** The engine's clock at the last answer, in milliseconds: the browser's may be wrong. */
let now = Date.now();

/** @param {string} state */
const urgency = (state) => Object.values(TONES).findIndex((states) => states.includes(state));
/** @param {string} state */
const tone = (state) => Object.keys(TONES)[urgency(state)] ?? "";
/** @param {Link} link */
const linkState = (link) => (link.state === "away" ? "unavailable" : link.state);
/** @param {string} id */
const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
/** @param {number} n */
const count = (n) => n.toLocaleString("en", { maximumFractionDigits: n < 10 ? 1 : 0 });
/** @param {string} time */
const age = (time) => span(Math.max(0, now - Date.parse(time)) / 1000);

/** @param {number} seconds */
function span(seconds) {
  if (seconds < 120) return `${count(seconds)} s`;
  if (seconds < 7200) return `${count(seconds / 60)} min`;
  return seconds < 172800 ? `${count(seconds / 3600)} h` : `${count(seconds / 86400)} days`;
}

/** @param {number} n */
function bytes(n) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(n, 1)) / 10));
  return `${count(n / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/**
 * Shows characters that would break a line or turn the text around.
 * @param {string} text
 */
const visible = (text) => text.replace(/[\p{Cc}\p{Bidi_Control}]/gu, (c) => `\\u{${c.charCodeAt(0).toString(16)}}`);

/**
 * @param {string} tag
 * @param {string} className
 * @param {...(string | Node)} children
 */
function element(tag, className, ...children) {
  const made = document.createElement(tag);
  made.className = className;
  made.append(...children.map((child) => (typeof child === "string" ? visible(child) : child)));
  return made;
}

/**
 * @param {string} tag
 * @param {Record<string, string>} attributes
 */
function shape(tag, attributes) {
  const made = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  return made;
}

/**
 * Replaces what has changed alone, so that a command stays selected while it is copied.
 * @param {string} id
 * @param {Element[]} children
 */
function fill(id, children) {
  const parent = byId(id);
  while (parent.children.length > children.length) parent.lastElementChild?.remove();
  children.forEach((child, i) => {
    const old = parent.children[i];
    if (!old) parent.append(child);
    else if (!old.isEqualNode(child)) old.replaceWith(child);
  });
}

/**
 * @param {string} title
 * @param {string} reason
 * @param {string} wayOut
 */
function problem(title, reason, wayOut) {
  const advice = element("p", "", element("strong", "", "What to do: "), wayOut);
  return element("article", "card problem", element("h2", "bad", title), element("p", "", reason), advice);
}

/** @param {Status} status */
function* problems(status) {
  for (const [name, link] of Object.entries({ "The source": status.source, Doris: status.doris, "The state store": status.store })) {
    if (link?.state !== "away" || !link.since) continue;
    const fix = "Restore the server. Replication then resumes automatically.";
    yield problem(`${name} has been unavailable for ${age(link.since)}`, link.reason ?? "", fix);
  }
  if (status.paused.stream || status.paused.snapshots) {
    const what = status.paused.stream ? "The stream is" : "Snapshots are";
    yield problem(`${what} paused`, "Someone ran `millstream pause`.", "Run `millstream resume -c FILE`.");
  }
  const { lag_seconds: lag, log_retention_seconds: kept, disk } = status;
  if (lag && kept !== null && lag > kept / 2) {
    const reason = `The lag is more than half of the binlog retention (${span(kept)}).`;
    yield problem("The source may purge binlogs that are still needed", reason, "Increase the binlog retention.");
  }
  if (disk && disk.free_bytes < disk.size_bytes / 10) {
    yield problem("The disk of the state directory is nearly full", `Only ${bytes(disk.free_bytes)} is free.`, "Free some space.");
  }
  for (const table of status.tables) {
    for (const why of table.quarantine ?? []) yield problem(`${why.target} is quarantined`, why.reason, why.way_out);
  }
}

/** @param {Status} status */
function figures({ lag_seconds: lag, backlog_bytes: backlog, last_commit: commit, source, doris, disk, owner, standbys }) {
  const all = {
    Lag: lag === null ? "unknown" : span(lag),
    Backlog: backlog === null ? "unknown" : bytes(backlog),
    "Last commit": commit ? `${age(commit)} ago` : "none yet",
    Source: linkState(source),
    Doris: doris && linkState(doris),
    Owner: owner,
    Standbys: standbys && String(standbys.length || "none"),
    "Free disk": disk && bytes(disk.free_bytes),
  };
  return Object.entries(all).flatMap(([name, value]) =>
    value ? [element("div", "card", element("dt", "", name), element("dd", tone(value), value))] : [],
  );
}

/** @param {Snapshot} of */
function snapshot(of) {
  const bar = document.createElement("progress");
  bar.ariaLabel = "Snapshot";
  let [title, read] = ["Snapshot", `${count(of.rows)} rows`];
  if (of.percent !== null) {
    bar.value = of.percent / 100;
    title += ` ${of.percent} %`;
    read = `${count(of.rows)} of about ${count(of.estimated_rows)} rows · ${bytes(of.bytes)} of ${bytes(of.estimated_bytes)}`;
  }
  const left = of.seconds_left === null ? "" : `${span(of.seconds_left)} left`;
  const facts = `${read} · ${count(of.rows_per_second)} rows/s · tables remaining: ${of.tables_left}`;
  return [element("div", "bar", element("h2", "", title), left), bar, element("p", "dim", facts)];
}

/**
 * @param {string} title
 * @param {[number, number][]} points Times in seconds, and values.
 * @param {(value: number) => string} show
 */
function plot(title, points, show) {
  const [end, last] = points.at(-1) ?? [0, 0];
  const seconds = [60, 300, 900].find((width) => width >= end - (points[0]?.[0] ?? 0)) ?? 3600;
  const peak = Math.max(1, ...points.map(([, value]) => value));
  const places = points.map(([time, value]) => [Math.max(0, 1 - (end - time) / seconds), 1 - value / peak]);
  const svg = shape("svg", { viewBox: "0 0 1 1", preserveAspectRatio: "none", role: "img", "aria-label": `${title} over time` });
  const line = places.join(" ");
  svg.append(shape("polygon", { points: `${places[0]?.[0] ?? 1},1 ${line} 1,1` }), shape("polyline", { points: line }));
  const caption = element("figcaption", "bar", element("h2", "", title), points.length ? show(last) : "no sample yet");
  const axis = element("div", "bar dim", element("span", "", `${span(seconds)} ago`), "now");
  return element("figure", "card", caption, element("p", "dim", show(peak)), svg, axis);
}

/** @param {Sample[]} samples */
function plots(samples) {
  /** @type {(counter: "changes" | "snapshot_rows" | "loads") => [number, number][]} */
  const rate = (counter) =>
    samples.slice(1).map((to, i) => [to.time, Math.max(0, (to[counter] - samples[i][counter]) / (to.time - samples[i].time))]);
  /** @type {[number, number][]} */
  const lag = samples.flatMap((sample) => (sample.lag_seconds === null ? [] : [[sample.time, sample.lag_seconds]]));
  return [
    plot("Lag", lag, span),
    plot("Changes", rate("changes"), (n) => `${count(n)} /s`),
    plot("Snapshot rows", rate("snapshot_rows"), (n) => `${count(n)} /s`),
    plot("Loads", rate("loads"), (n) => `${count(n * 60)} /min`),
  ];
}

/** @param {Table} table */
function row(table) {
  const behind = table.lag_seconds === undefined ? "" : `${span(table.lag_seconds)} behind`;
  const { proved_since: since, differing } = table.verified ?? {};
  const proved = since && !differing ? `verified ${age(since)} ago` : "";
  const notes = [table.targets.join(", "), behind, proved, table.reason].flatMap((note) => (note ? [element("p", "dim", note)] : []));
  if (differing) {
    const text = differing === 1 ? "1 key differs" : `${count(differing)} keys differ`;
    notes.push(element("span", `badge ${tone("quarantined")}`, text));
  }
  const state = table.snapshot_percent === undefined ? table.state : `${table.state} ${table.snapshot_percent} %`;
  const cells = Object.entries({
    read: table.snapshot_rows && count(table.snapshot_rows),
    changes: table.changes && count(table.changes),
    last: table.last_change && `${age(table.last_change)} ago`,
  }).map(([label, text]) => {
    const cell = element("td", "", text || "");
    cell.dataset.label = label;
    return cell;
  });
  const badge = element("span", `badge ${tone(table.state)}`, state);
  return element("tr", "", element("td", "", element("strong", "", table.table), ...notes), element("td", "", badge), ...cells);
}

function drawTables() {
  const wanted = /** @type {HTMLInputElement} */ (byId("filter")).value.toLowerCase();
  const found = tables.filter((table) => `${table.table} ${table.state}`.toLowerCase().includes(wanted));
  const shown = found.sort((a, b) => urgency(a.state) - urgency(b.state)).slice(0, MOST_TABLES);
  byId("shown").textContent = shown.length < tables.length ? `${shown.length} of ${count(tables.length)}` : count(tables.length);
  fill("tables", shown.map(row));
}

/** @param {string} state */
function drawState(state) {
  Object.assign(byId("state"), { textContent: state, className: `badge ${tone(state)}` });
  document.title = `${byId("pipeline").textContent}: ${state} · millstream`;
  document.querySelector("main")?.classList.toggle("stale", state === "unreachable");
}

/**
 * @param {Status} status
 * @param {Sample[]} samples
 */
function draw(status, samples) {
  byId("pipeline").textContent = status.pipeline;
  byId("doing").textContent = visible(status.doing ?? "");
  byId("place").textContent = `Binlog read up to ${status.position ?? "–"} · applied ${status.durable || "–"}`;
  byId("snapshot").hidden = !status.snapshot;
  drawState(status.state);
  fill("problems", [...problems(status)].slice(0, MOST_PROBLEMS));
  fill("figures", figures(status));
  fill("snapshot", status.snapshot ? snapshot(status.snapshot) : []);
  fill("plots", plots(samples));
  tables = status.tables;
  drawTables();
}

/** @param {string} path */
async function get(path) {
  const response = await fetch(path, { signal: AbortSignal.timeout(8000) });
  if (!response.ok) throw new Error(`HTTP ${response.status}`);
  now = Date.parse(response.headers.get("date") ?? "") || Date.now();
  return response.json();
}

async function refresh() {
  try {
    draw(...(await Promise.all([get("status"), get("history")])));
  } catch (error) {
    drawState("unreachable");
    const reason = `${error}. The values below are from ${new Date(now).toLocaleTimeString()}.`;
    fill("problems", [problem("millstream is not responding", reason, "Run `millstream status -c FILE` on its host to see why.")]);
  }
  setTimeout(refresh, REFRESH_MS);
}

byId("filter").addEventListener("input", drawTables);
refresh();
