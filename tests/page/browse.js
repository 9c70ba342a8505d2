// Looks at the pipeline of tests/tests/servers/operations/http.rs as promtool and a browser do. Leaves screenshots in the current directory.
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

assert.match(await page.locator(".problem", { hasText: "up_ops_http.a is quarantined" }).innerText(), /E0204.*resync -c FILE ops_http\.a/s);
assert.match(await page.locator("#snapshot").innerText(), /Snapshot \d+ %.*of about [\d,]+ rows/s);
assert.match(await page.locator("#tables").innerText(), /z<img src=x onerror=alert\(1\)>/);
assert.equal(await page.locator("img").count(), 0);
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
assert.equal(await page.locator("#shown").innerText(), "1 of 3");

await page.route("**/status", (route) => route.abort());
await page.getByText("millstream is not responding").waitFor();
await page.unroute("**/status");
await page.locator("#state", { hasText: "running" }).waitFor();

assert.deepEqual(faults, []);
await browser.close();
