// Checks the pipeline of tests/servers/operations/http.rs with promtool and a browser. Leaves screenshots in the current directory.
import assert from "node:assert/strict";
import { execFileSync, execSync } from "node:child_process";
import { chromium } from "playwright-core";

const url = process.argv[2];

// promtool lints the older text format, in which the name of a counter has its suffix everywhere.
const metrics = await (await fetch(`${url}metrics`)).text();
const input = metrics.replace(/^# HELP (\w+)(.*)\n# TYPE \1 counter/gm, "# HELP $1_total$2\n# TYPE $1_total counter");
execFileSync("prometheus/usr/bin/promtool", ["check", "metrics"], { input });

const executablePath = execSync("command -v chromium").toString().trim();
const browser = await chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"] });
const page = await browser.newPage();
page.setDefaultTimeout(90_000);
const faults = [];
page.on("pageerror", (error) => faults.push(error.message));
page.on("request", (request) => request.url().startsWith(url) || faults.push(request.url()));
await page.goto(url);

assert.match(await page.locator(".problem", { hasText: "quarantined up_ops_http.a" }).innerText(), /E0204.*resync -c millstream\.toml ops_http\.a/s);
assert.match(await page.locator(".problem", { hasText: "A table is quarantined" }).innerText(), /z<img src=x/);
assert.equal(await page.locator("#state").getAttribute("class"), "badge bad");
assert.match(await page.locator("#process").innerText(), /. · version \d/);
const figure = (name) => page.locator(".card", { hasText: name }).locator("dd");
assert.match(await figure("Source host").innerText(), /^127\.0\.0\.1:\d+$/);
assert.equal(await figure("Last change of host").count(), 0);
assert.match(await page.locator("#snapshot").innerText(), /Snapshot \d+ %.*of about [\d,]+ rows/s);
assert.match(await page.locator("#tables").innerText(), /z<img src=x onerror=alert\(1\)>/);
const events = await page.locator("#events").innerText();
assert.match(events, /\d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC\s+error\s+ops_http\.a: up_ops_http\.a was quarantined.*E0204/);
assert.match(events, /z<img src=x onerror=alert\(1\)>: it was quarantined/);
assert.equal(await page.locator("img").count(), 0);
assert.match(await page.locator("#tables").innerText(), /up_ops_http\.b \(upsert\), log_ops_http\.b \(history\)/);
assert.doesNotMatch(await page.locator("#counts").innerText(), /refused/);
await page.locator("figcaption", { hasText: /Snapshot rows\s*[1-9]/ }).waitFor();
assert.match(await page.locator("polyline").nth(2).getAttribute("points"), /^[\d., ]+$/);

const backgrounds = new Set();
for (const [colorScheme, width] of [["light", 1200], ["dark", 360]]) {
  await page.emulateMedia({ colorScheme });
  await page.setViewportSize({ width, height: 800 });
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), width);
  backgrounds.add(await page.evaluate(() => getComputedStyle(document.body).backgroundColor));
  await page.screenshot({ path: `${colorScheme}.png`, fullPage: true });
}
assert.equal(backgrounds.size, 2);

await page.getByLabel("Filter tables").fill("quarantined");
assert.equal(await page.locator("#shown").innerText(), "2 of 3");

await page.route("**/status", (route) => route.abort());
await page.getByText("millstream is not responding").waitFor();
await page.unroute("**/status");
await page.locator("#state", { hasText: "running" }).waitFor();

await page.locator("svg").nth(2).hover({ force: true });
await page.locator("figcaption", { hasText: /Snapshot rows.* at \d+:\d+/s }).waitFor();
const top = async (selector) => (await page.locator(selector).boundingBox()).y;
assert.ok((await top("#tables")) < (await top("#plots")), "on a phone, the tables come before the plots");

// One problem among 10,000 tables turns the page red and comes first.
const real = await (await fetch(`${url}status`)).json();
let mocked;
await page.route("**/status", (route) => route.fulfill({ json: mocked }));
async function show(name, changes, findings = [], health = findings.some(({ label }) => label === "problem") ? "needs_action" : "healthy") {
  const tables = Array.from({ length: 10_000 }, (_, i) => ({ table: `shop.t_${i}`, state: "live", targets: [`ods.t_${i} (upsert)`], ...changes(i) }));
  mocked = { ...real, pipeline: name, config_file: "my shop.toml", disk: null, doing: null, snapshot: null, tables, findings, health };
  await page.locator("#pipeline", { hasText: name }).waitFor();
  return page.locator("#state").getAttribute("class");
}
const differs = { verified: { proved_since: null, differing: 1 } };
const refused = { state: "refused", targets: [], reason: "it has no primary key" };
const quarantine = [{ code: "E0205", reason: "a bad date", way_out: "Run `millstream resync -c FILE shop.t`.", target: "ods.t" }];
await page.setViewportSize({ width: 1200, height: 800 });
await page.getByLabel("Filter tables").fill("");
assert.equal(await show("healthy", () => ({})), "badge good");
const finding = (kind, label = "problem") => ({ kind, label, text: `shop.t_9400 ${kind}`, fix: "Run `millstream verify -c FILE shop.t_9400`.", count: 1 });
const delayed = { delayed: { seconds: 70, reason: "the cause is unknown" } };
for (const [kind, change] of Object.entries({ differs, refused, delayed, quarantined: { state: "requested", quarantine } })) {
  assert.equal(await show(kind, (i) => (i === 9400 ? change : {}), [finding(kind)]), "badge bad", kind);
  assert.match(await page.locator("#problems").innerText(), new RegExp(`t_9400 ${kind}.*verify -c 'my shop.toml' shop.t_9400`, "s"));
  assert.match(await page.locator("#tables tr").first().innerText(), /t_9400/);
}
await show("behind", (i) => (i === 9400 ? { parked: true, mirrored: true } : {}));
assert.match(await page.locator("#tables tr").first().innerText(), /t_9400 \(mirror\)\s+delayed/);
// Every finding is shown, also one of a kind that the page does not know.
assert.equal(await show("warnings", () => ({}), [finding("throttled", "waiting"), finding("bad_values", "warning"), finding("new", "warning")]), "badge good");
assert.match(await page.locator("#problems").innerText(), /t_9400 throttled.*t_9400 bad_values.*t_9400 new/s);
assert.equal(await show("unproven", () => ({}), [finding("unproven", "waiting")], "not_replicating"), "badge busy");
const many = [...Array.from({ length: 10 }, () => finding("quarantined")), { ...finding("quarantined"), count: 4990 }, finding("differs")];
await show("many", (i) => (i < 5000 ? { state: "quarantined", quarantine } : i === 9400 ? differs : {}), many);
assert.equal(await page.locator("#state").innerText(), "running, 5,001 problems");
assert.match(await page.locator("#problems").innerText(), /show 4,997 more.*t_9400 differs/s);
await page.screenshot({ path: "many.png", fullPage: true, clip: { x: 0, y: 0, width: 1200, height: 1500 } });
await page.getByRole("button", { name: "differs 1" }).click();
assert.equal(await page.locator("#shown").innerText(), "1 of 10,000");

// After a switchover, the page names both hosts.
const at = new Date(Date.now() - 600_000).toISOString();
real.source_host = { ...real.source_host, address: "db2:3306", last_change: { at, from: "db1:3306" } };
await show("moved", () => ({}));
assert.equal(await figure("Source host").innerText(), "db2:3306");
assert.match(await figure("Last change of host").innerText(), /^\d+ min.* ago, from db1:3306$/);

// The newest events come first, and the others on request.
real.events = Array.from({ length: 12 }, (_, i) => ({ at, kind: "schema_change", table: null, text: `number ${i}` }));
await show("events", () => ({}));
const texts = () => page.locator("#events p").allInnerTexts();
assert.deepEqual(await texts(), ["number 11", "number 10", "number 9", "number 8", "number 7"]);
await page.getByRole("button", { name: "show all 12" }).click();
assert.equal((await texts()).at(-1), "number 0");
real.events = [];
await show("quiet", () => ({}));
assert.ok(await page.locator("#recent").isHidden());

assert.deepEqual(faults, []);
await browser.close();
