// The status page. It renders /status and /history, and inserts their data only as text nodes, never as markup.

/**
 * @typedef {{state: string, since: ?string, reason: ?string}} Link
 * @typedef {{address: string, last_change: ?{at: string, from: string}}} SourceHost
 * @typedef {{code: ?string, reason: string, way_out: string, target?: string}} Problem
 * @typedef {{table: string, state: string, parked?: boolean, mirrored?: boolean, targets: string[], snapshot_rows?: number, snapshot_percent?: number, changes?: number,
 *   last_change?: string, lag_seconds?: number, reason?: string, quarantine?: Problem[], delayed?: {seconds: number, reason: string},
 *   verified?: {proved_since: ?string, differing: number}}} Table
 * @typedef {{tables_left: number, rows: number, bytes: number, estimated_rows: number, estimated_bytes: number, percent: ?number,
 *   rows_per_second: number, seconds_left: ?number}} Snapshot
 * @typedef {{pipeline: string, state: string, doing: ?string, paused: {stream: boolean, snapshots: boolean}, source: Link, doris: ?Link,
 *   source_host: ?SourceHost, host: ?string, version: ?string, config_file: ?string, store: ?Link, owner: ?string, standbys: ?string[],
 *   lag_seconds: ?number, backlog_bytes: ?number, last_commit: ?string, log_retention_seconds: ?number, snapshot: ?Snapshot,
 *   disk: ?{free_bytes: number, size_bytes: number}, position: ?string, durable: string, health: string, findings: Finding[],
 *   verification?: {targets: number, equal: number}, tables: Table[], events: RecentEvent[]}} Status
 * @typedef {{at: string, kind: string, table: ?string, text: string, other_tables?: string[]}} RecentEvent
 * @typedef {{kind: string, label: string, text: string, fix: ?string, count: number}} Finding
 * @typedef {{title: string, reason: string, fix: ?string, tone?: string}} Card
 * @typedef {{time: number, lag_seconds: ?number, changes: number, snapshot_rows: number, loads: number}} Sample
 */

const REFRESH_MS = 2000;
const MOST_TABLES = 200;
const LATEST_EVENTS = 5;
/** @type {Record<string, string>} */
const EVENT_TONES = { error: "bad", difference: "bad", host: "warn", recovery: "good" };
/** The kinds of findings that the list of tables also shows. Each gets at most `MOST_CARDS` cards. */
const TABLE_KINDS = ["quarantined", "differs", "delayed", "refused"];
const MOST_CARDS = 3;
/** A longer figure, such as an address, gets a smaller font. */
const LONGEST_FIGURE = 12;
/** @type {Record<string, string>} A kind that is not listed has its label as the title. */
const TITLES = {
  unavailable: "A server is unavailable",
  stalled: "The pipeline is stalled",
  paused: "Paused",
  unproven: "Catching up",
  delayed: "A table is delayed",
  quarantined: "A target is quarantined",
  refused: "A table is quarantined",
  differs: "A table differs from the source",
  clear_text: "Doris has clear text of a hidden column",
  withheld: "A column waits for a decision",
  old_form: "A column gives wrong answers",
  weak_hash_key: "The hash key can be guessed",
  gap: "Changes are missing",
  accepted_gap: "Accepted gap",
  throttled: "Table reads are waiting",
  retention: "The source may purge binlogs that are still needed",
  bad_values: "Bad values",
  disk: "Low disk space",
  other: "Warning",
};
/** From the most urgent to the least. */
const TONES = {
  bad: ["unavailable", "waiting", "quarantined", "differs", "unreachable"],
  warn: ["delayed", "paused", "stopping", "unknown", "none"],
  busy: ["starting", "standby", "snapshot", "resync", "requested", "adding"],
  good: ["running", "connected", "live"],
};

/** @type {Table[]} */
let tables = [];
/** @type {RecentEvent[]} From the newest to the oldest. */
let events = [];
let showsAllEvents = false;
/** The engine's clock at the last answer, in milliseconds: the browser's may be wrong. */
let now = Date.now();
/** @type {Sample[]} */
let samples = [];
/** The configuration file as one word for a shell. */
let configFile = "FILE";
/** @type {?number} The pointer's position in a plot, from 0 (left) to 1 (right). */
let pointer = null;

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

/** @param {number} n */
const keysDiffer = (n) => (n === 1 ? "1 key differs" : `${count(n)} keys differ`);

/**
 * The word for a state or a kind of finding. The user responds to a refused table as to a quarantined one.
 * @param {string} name
 */
const term = (name) => (name === "refused" ? "quarantined" : name);

/**
 * A table's state, and the problems that the state does not show.
 * @param {Table} table
 */
function tags({ state, parked, quarantine, verified, delayed }) {
  const problems = Object.entries({ quarantined: quarantine?.length, differs: verified?.differing, delayed });
  return [...new Set([parked && state === "live" ? "delayed" : term(state), ...problems.flatMap(([tag, has]) => (has ? [tag] : []))])];
}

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

/** @param {string} word */
const shellWord = (word) => (/^[\p{L}\p{N}_\-./+:@,%]+$/u.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

/**
 * Shows the commands in a text as code, with the path of the configuration file. Other text is not changed.
 * @param {string} text
 */
function withCommands(text) {
  return text.split(/`(millstream [^`]*)`/).map((part, i) => {
    if (i % 2 === 0) return part;
    return element("code", "", part.replace(/^(millstream(?: [a-z]+){1,2} -c )FILE(?= |$)/, (_, start) => start + configFile));
  });
}

/** @param {Card} card */
function problem({ title, reason, fix, tone = "bad" }) {
  const advice = fix ? [element("p", "", element("strong", "", "What to do: "), ...withCommands(fix))] : [];
  return element("article", `card problem ${tone}`, element("h2", "", title), element("p", "", ...withCommands(reason)), ...advice);
}

/**
 * A button that lists the tables with a state or a problem.
 * @param {string} tag
 * @param {string} text
 */
function filterButton(tag, text) {
  const button = element("button", `badge ${tone(tag)}`, text);
  button.dataset.tag = tag;
  return button;
}

/**
 * Shows the first problems of every kind, so that many of one kind do not hide another.
 * @param {Status} status
 */
function drawProblems({ state, health, findings }) {
  /** @param {Finding} finding */
  const color = ({ kind, label }) => (label === "problem" && kind !== "paused" ? "bad" : "warn");
  /** @param {Finding[]} some */
  const total = (some) => some.reduce((sum, finding) => sum + finding.count, 0);
  const cards = [...new Set(findings.map(({ kind }) => kind))].flatMap((kind) => {
    const all = findings.filter((finding) => finding.kind === kind);
    const shown = TABLE_KINDS.includes(kind) ? all.slice(0, MOST_CARDS) : all;
    const more = total(all) - total(shown);
    const rest = more > 0 ? [element("p", "more", filterButton(term(kind), `${term(kind)}: show ${count(more)} more`))] : [];
    return [...shown.map((it) => problem({ title: TITLES[kind] ?? it.label, reason: it.text, fix: it.fix, tone: color(it) })), ...rest];
  });
  fill("problems", cards);
  const problems = findings.filter(({ label }) => label === "problem");
  if (!problems.length) return drawState(state, health !== "healthy" && tone(state) === "good" ? "busy" : tone(state));
  const worst = tone(state) === "bad" || problems.some((finding) => color(finding) === "bad") ? "bad" : "warn";
  drawState(`${state}, ${count(total(problems))} ${total(problems) === 1 ? "problem" : "problems"}`, worst);
}

/** @param {Status} status */
function figures({ lag_seconds: lag, backlog_bytes: backlog, last_commit: commit, source, source_host: host, doris, disk, owner, standbys, verification }) {
  const change = host?.last_change;
  const all = {
    Lag: lag === null ? "unknown" : span(lag),
    Backlog: backlog === null ? "unknown" : bytes(backlog),
    "Last commit": commit ? `${age(commit)} ago` : "none yet",
    Source: linkState(source),
    "Source host": host?.address,
    "Last change of host": change && `${age(change.at)} ago, from ${change.from}`,
    Doris: doris && linkState(doris),
    "Verified targets": verification && `${count(verification.equal)} of ${count(verification.targets)}`,
    "Active process": owner,
    Standbys: standbys && String(standbys.length || "none"),
    "Free disk": disk && bytes(disk.free_bytes),
  };
  return Object.entries(all).flatMap(([name, value]) => {
    if (!value) return [];
    const style = value.length > LONGEST_FIGURE ? `${tone(value)} long` : tone(value);
    return [element("div", "card", element("dt", "", name), element("dd", style, value))];
  });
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
  let value = points.length ? show(last) : "no sample yet";
  if (pointer !== null && points.length) {
    const x = pointer;
    const nearest = places.reduce((best, [at], i) => (Math.abs(at - x) < Math.abs(places[best][0] - x) ? i : best), 0);
    svg.append(shape("line", { x1: `${places[nearest][0]}`, x2: `${places[nearest][0]}`, y1: "0", y2: "1" }));
    value = `${show(points[nearest][1])} at ${new Date(points[nearest][0] * 1000).toLocaleTimeString()}`;
  }
  const caption = element("figcaption", "bar", element("h2", "", title), value);
  const axis = element("div", "bar dim", element("span", "", `${span(seconds)} ago`), "now");
  return element("figure", "card", caption, element("p", "dim", `scale: ${show(peak)}`), svg, axis);
}

function drawPlots() {
  /** @type {(counter: "changes" | "snapshot_rows" | "loads") => [number, number][]} */
  const rate = (counter) =>
    samples.slice(1).map((to, i) => [to.time, Math.max(0, (to[counter] - samples[i][counter]) / (to.time - samples[i].time))]);
  /** @type {[number, number][]} */
  const lag = samples.flatMap((sample) => (sample.lag_seconds === null ? [] : [[sample.time, sample.lag_seconds]]));
  fill("plots", [
    plot("Lag", lag, span),
    plot("Changes", rate("changes"), (n) => `${count(n)} /s`),
    plot("Snapshot rows", rate("snapshot_rows"), (n) => `${count(n)} /s`),
    plot("Loads", rate("loads"), (n) => `${count(n * 60)} /min`),
  ]);
}

/** @param {Table} table */
function row(table) {
  const behind = table.lag_seconds === undefined ? "" : `${span(table.lag_seconds)} behind`;
  const { proved_since: since, differing } = table.verified ?? {};
  const proved = since && !differing ? `verified ${age(since)} ago` : "";
  const quarantines = (table.quarantine ?? []).map(({ reason, way_out }) => `${reason}. ${way_out}`);
  const kinds = table.targets.map((it) => it.replace(/\(append\)$/, "(history)").replace(/\(upsert\)$/, table.mirrored ? "(mirror)" : "$&"));
  const texts = [kinds.join(", "), behind, proved, table.reason ?? table.delayed?.reason, ...quarantines];
  const notes = texts.flatMap((note) => (note ? [element("p", "dim", ...withCommands(note))] : []));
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
  const badges = tags(table).map((tag) => {
    const text = { [table.state]: state, differs: keysDiffer(differing ?? 0) }[tag] ?? tag;
    return element("span", `badge ${tone(tag)}`, text);
  });
  return element("tr", "", element("td", "", element("strong", "", table.table), ...notes), element("td", "", ...badges), ...cells);
}

const filter = /** @type {HTMLInputElement} */ (byId("filter"));

function drawTables() {
  const wanted = filter.value.trim().toLowerCase();
  const tagged = tables.map((table) => ({ table, tags: tags(table) }));
  /** @type {Map<string, number>} */
  const counts = new Map();
  for (const tag of tagged.flatMap(({ tags }) => tags)) counts.set(tag, (counts.get(tag) ?? 0) + 1);
  const buttons = [...counts].sort(([a], [b]) => urgency(a) - urgency(b)).map(([tag, n]) => filterButton(tag, `${tag} ${count(n)}`));
  fill("counts", buttons);
  const found = tagged.filter(({ table, tags }) => `${table.table} ${tags.join(" ")}`.toLowerCase().includes(wanted));
  // Among live tables, those that are behind or have a note come first.
  const ranked = found.map(({ table, tags }) => {
    const isQuiet = table.lag_seconds === undefined && !table.reason;
    return { table, rank: Math.min(...tags.map(urgency)) * 2 + Number(isQuiet) };
  });
  const shown = ranked.sort((a, b) => a.rank - b.rank).slice(0, MOST_TABLES);
  byId("shown").textContent = shown.length < tables.length ? `${shown.length} of ${count(tables.length)}` : count(tables.length);
  fill("tables", shown.map(({ table }) => row(table)));
}

/** @param {RecentEvent} event */
function eventRow({ at, kind, table, text, other_tables: others }) {
  const time = element("time", "dim", at.replace("T", " ").replace("Z", " UTC"));
  const badge = element("span", `badge ${EVENT_TONES[kind] ?? "busy"}`, kind.replace("_", " "));
  const subject = table === null ? [] : [element("strong", "", table), others ? ` and ${others.length} more: ` : ": "];
  return element("li", "", time, badge, element("p", "", ...subject, ...withCommands(text)));
}

function drawEvents() {
  byId("recent").hidden = !events.length;
  byId("all-events").hidden = events.length <= LATEST_EVENTS;
  byId("all-events").textContent = showsAllEvents ? "show fewer" : `show all ${events.length}`;
  fill("events", (showsAllEvents ? events : events.slice(0, LATEST_EVENTS)).map(eventRow));
}

/**
 * @param {string} text
 * @param {string} color
 */
function drawState(text, color) {
  Object.assign(byId("state"), { textContent: text, className: `badge ${color}` });
  document.title = `${byId("pipeline").textContent}: ${text} · millstream`;
  document.querySelector("main")?.classList.toggle("stale", text === "unreachable");
}

/**
 * @param {Status} status
 * @param {Sample[]} history
 */
function draw(status, history) {
  [tables, samples, configFile] = [status.tables, history, shellWord(status.config_file ?? "FILE")];
  events = [...status.events].reverse();
  byId("pipeline").textContent = status.pipeline;
  byId("doing").textContent = visible(status.doing ?? "");
  byId("process").textContent = visible([status.host, status.version && `version ${status.version}`].filter(Boolean).join(" · "));
  byId("place").textContent = `Binlog read up to ${status.position ?? "–"} · applied ${status.durable || "–"}`;
  byId("snapshot").hidden = !status.snapshot;
  drawProblems(status);
  fill("figures", figures(status));
  fill("snapshot", status.snapshot ? snapshot(status.snapshot) : []);
  drawPlots();
  drawEvents();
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
    drawState("unreachable", "bad");
    const reason = `${error}. The values below are from ${new Date(now).toLocaleTimeString()}.`;
    const fix = "Run `millstream status -c FILE` on its host to see why.";
    fill("problems", [problem({ title: "millstream is not responding", reason, fix })]);
  }
  setTimeout(refresh, REFRESH_MS);
}

filter.addEventListener("input", drawTables);
byId("all-events").addEventListener("click", () => {
  showsAllEvents = !showsAllEvents;
  drawEvents();
});
document.addEventListener("click", ({ target }) => {
  const tag = target instanceof HTMLElement && target.dataset.tag;
  if (!tag) return;
  filter.value = filter.value === tag ? "" : tag;
  drawTables();
  filter.scrollIntoView({ block: "center" });
});
byId("plots").addEventListener("pointermove", ({ target, clientX }) => {
  const box = target instanceof Element ? target.closest("svg")?.getBoundingClientRect() : undefined;
  pointer = box ? (clientX - box.left) / box.width : null;
  drawPlots();
});
byId("plots").addEventListener("pointerleave", () => {
  pointer = null;
  drawPlots();
});
refresh();
