// The console's pages, as functions from the API's JSON to markup. The drill's report uses them too.

class Markup {
  constructor(text) { this.text = text; }
}

/** The drawings of the markup that is being built: functions from a width to an SVG. */
let drawings = [];

/** Escapes every value that is not markup already. Lists are joined, and null and false are left out. */
function html(parts, ...values) {
  const text = (value) => value instanceof Markup ? value.text
    : Array.isArray(value) ? value.map(text).join("")
    : value == null || value === false ? "" : escapeHTML(value);
  return new Markup(parts.map((part, at) => part + text(values[at])).join(""));
}

const drawing = (draw) => html`<div data-drawing="${drawings.push(draw) - 1}"></div>`;

/** Changes only what differs, so that an update keeps the focus and the selection. */
function patch(target, source) {
  const wanted = [...source.childNodes];
  wanted.forEach((node, at) => {
    const old = target.childNodes[at];
    if (!old) target.append(node);
    else if (!old.cloneNode().isEqualNode(node.cloneNode())) old.replaceWith(node);
    else if (!old.dataset?.drawing) patch(old, node);
  });
  while (target.childNodes.length > wanted.length) target.lastChild.remove();
}

/** Drawings are made for the width that they get, so that their text keeps its size. */
function show(target, markup) {
  const parse = (text) => Object.assign(document.createElement("template"), { innerHTML: text }).content;
  patch(target, parse(markup.text));
  for (const place of target.querySelectorAll("[data-drawing]")) {
    patch(place, parse(drawings[place.dataset.drawing](Math.max(200, place.clientWidth))));
  }
  drawings = [];
}

// Parts

const number = (value) => value?.toLocaleString("en", { maximumFractionDigits: value < 10 ? 1 : 0 }) ?? "–";
const counted = (count, noun) => `${number(count)} ${noun}${count === 1 ? "" : "s"}`;
const date = (iso) => `${iso.slice(0, 10)} ${iso.slice(11, 19)} UTC`;
const sum = (values) => values.reduce((total, value) => total + value, 0);
const listed = (names) => names.slice(0, 3).join(", ") + (names.length > 3 ? ` and ${names.length - 3} more` : "");

function size(bytes) {
  const unit = Math.min(4, Math.floor(Math.log2(bytes || 1) / 10));
  return `${number(bytes / 1024 ** unit)} ${["B", "KiB", "MiB", "GiB", "TiB"][unit]}`;
}

/** Names and values; a pair without a value is left out. */
const facts = (pairs) => html`<dl class="facts">${pairs.map(([name, value]) =>
  value != null && html`<dt>${name}</dt><dd>${value}</dd>`)}</dl>`;

const figures = (pairs) => html`<dl class="figures">${pairs.map(([name, value]) =>
  html`<div><dt>${name}</dt><dd>${value}</dd></div>`)}</dl>`;

/** Each column is its heading, its classes, and a function from an item to its cell. */
const table = (items, columns) => html`<section class="card"><table>
  <thead><tr>${columns.map(([name, classes]) => html`<th scope="col" class="${classes}">${name}</th>`)}</tr></thead>
  <tbody>${items.map((item) => html`<tr>${columns.map(([, classes, cell]) =>
    html`<td class="${classes}">${cell(item)}</td>`)}</tr>`)}</tbody></table></section>`;

const state = (text, isBroken) => html`<span class="state ${isBroken ? "broken" : ""}">${text}</span>`;

// Incidents

const subject = (incident) => `${blamed(incident).length > 1 ? "Nodes" : "Node"} ${blamed(incident).join(", ")}`;
const describe = (incident) => `${subject(incident)}: ${incident.cause === "rot" ? "corrupt data" : incident.cause}`;
const longestDelay = (incident) => Object.values(incident.delay_ms).sort((a, b) => b - a)[0];

/** An incident has no id until a majority has recorded it. */
const incidentLink = (incident, text) => incident.id ? html`<a href="#incidents/${incident.id}">${text}</a>` : text;

function seam(incident, ids, now) {
  const nodes = [...new Set([...ids, incident.node])].sort((a, b) => a - b);
  return html`<div class="seam">
    <figure><figcaption><b>Effect on clients</b>, in milliseconds after the fault</figcaption>
      ${drawing((width) => outage(incident, nodes, width))}</figure>
    <figure><figcaption><b>Return to full service</b>, in seconds</figcaption>
      ${drawing((width) => wayBack(incident, nodes, width, now))}</figure></div>`;
}

const measures = (incident) => [
  ["Recovery, R", duration(incident.recovery_ms?.[1])],
  ["Detection, T_r", `≤ ${duration(incident.detection_ms[1])}`],
  ["Repair, T_c", duration(incident.repair_ms)],
  ["Client delay, D", duration(longestDelay(incident))],
  ["Writes lost", incident.lost],
];

const evidence = (incident) => [
  ["Kind", incident.kind],
  ["Timed by", `node ${incident.observer}`],
  ...Object.entries(incident.delay_ms).map(([node, delay]) => [`D on node ${node}`, duration(delay)]),
  ...[["1s", "after 1 s"], ["5s", "after 5 s"], ["30s", "after 30 s"], ["close", "at the end"]]
    .map(([key, when]) => [`P_r ${when}`, incident.recovery_rate[key]?.toFixed(2)]),
  ["Data repaired", incident.bytes_repaired ? size(incident.bytes_repaired) : null],
  ["Refused requests", incident.refused_requests],
  ["Occurrences", incident.count],
];

const subscripted = (pairs) => pairs.map(([name, value]) =>
  [name.split(/_(.)/).map((part, at) => at % 2 ? html`<sub>${part}</sub>` : part), value]);

const legend = html`<dl class="legend" aria-label="Legend">${subscripted([
  ["R", "Recovery time: from the fault until the spaces took writes again."],
  ["T_r, T_c", "Its two parts: detecting the fault, and changing over."],
  ["D", "Client delay: the longest that a request waited."],
  ["P_r", "Recovery rate: the fraction of the nodes in full service. 1.00 is all."],
]).map(([name, meaning]) => html`<div><dt>${name}</dt><dd>${meaning}</dd></div>`)}</dl>`;

/** Times and sentences. */
function timeline(incident) {
  const { occurred, recovery_ms: recovery, closed } = incident, after = (ms) => `+${duration(ms)}`;
  const leaders = [...new Set(incident.groups.map((change) => change.to))].map((node) =>
    `Node ${node} leads ${listed(incident.groups.filter((change) => change.to === node).map((change) => change.group))}.`);
  return [
    [occurred.after.slice(11, 23), "The last sign of health."],
    [after(incident.detection_ms[1]), `Node ${incident.observer} detects the fault.`],
    recovery && [after(recovery[1]), ["Service is restored.", ...leaders].join(" ")],
    closed && [after(Date.parse(closed) - Date.parse(occurred.after)), `${subject(incident)}: back in full service.`],
  ].filter(Boolean);
}

const incidentText = (incident) => [
  `Incident ${incident.id}, ${date(incident.detected)}, ${incident.state}. ${describe(incident)}.`,
  ...[measures, timeline, evidence].map((part) => part(incident).filter(([, value]) => value != null)
    .map(([name, value]) => name.padEnd(18) + value).join("\n")),
].join("\n\n");

function incidentPage(overview, id) {
  const incident = overview.incidents.find((incident) => `${incident.id}` === id);
  if (!incident) return html`<h1>Incident ${id} is not among the latest.</h1><pre>kintsugi incidents</pre>`;
  const delay = longestDelay(incident);
  return html`<h1>${describe(incident)}. ${delay != null && `Clients waited ${duration(delay)}.`}</h1>
    <p class="lead">Incident ${id}, ${date(incident.detected)}, ${incident.state}.</p>
    <section class="card">${seam(incident, overview.nodes.map((node) => node.id), overview.time * 1000)}
      ${figures(subscripted(measures(incident)))}${legend}</section>
    <div class="actions"><button type="button" data-copy="${incidentText(incident)}">Copy as text</button>
      <a class="button" href="api/v1/incidents/${id}">JSON</a></div>
    <div class="two">
      <section class="card"><h2>Timeline</h2><ol class="timeline">${timeline(incident).map(([time, text], at) =>
        html`<li class="${at ? "mend" : "break"}"><time>${time}</time><span>${text}</span></li>`)}</ol></section>
      <section class="card"><h2>Measurements</h2>${facts(subscripted(evidence(incident)))}</section></div>`;
}

function incidentsPage({ incidents }) {
  if (!incidents.length) return html`<h1>No incidents</h1><p class="lead">Each fault appears here when it is detected.</p>`;
  const open = incidents.filter((incident) => !incident.closed).length;
  return html`<h1>${counted(incidents.length, "incident")}, ${open || "none"} open</h1>
    <p class="lead">This page shows up to 100 of the latest. <code>kintsugi incidents</code> lists earlier ones.</p>
    ${table([...incidents].reverse(), [
      ["When", "", (i) => incidentLink(i, date(i.detected))],
      ["What", "", (i) => html`${describe(i)}<br>${state(`${i.kind}, ${i.state}`, !i.closed)}`],
      [drawing(() => scale(250)), "wide", (i) => drawing(() => row(i, 250))],
      ["R", "r", (i) => duration(i.recovery_ms?.[1])],
      ["D", "r wide", (i) => duration(longestDelay(i))],
      ["Back after", "r wide", (i) => duration(returnTime(i))],
      ["Lost", "r", (i) => i.lost],
    ])}${legend}`;
}

// Now

const command = (answer) => answer.command && html`<pre>${answer.command}</pre>`;

const answerCell = (name, answer, classes) => html`<div class="${classes}"><dt>${name}</dt><dd><strong>${answer.title}</strong>
  ${answer.progress != null && html`<progress value="${answer.progress}"></progress>`}${answer.detail}${command(answer)}</dd></div>`;

function nodeCard(node) {
  const { resources } = node, isBroken = ["down", "cut-off", "sick"].includes(node.state);
  const tone = isBroken ? "broken" : ["recovering", "starting", "joining"].includes(node.state) ? "mending" : "";
  return html`<li class="card"><h2>Node ${node.id} <span class="state ${tone}">${node.state}</span></h2>${facts([
    ["Address", node.address],
    ["Floating address", node.holds_address ? "held here" : null],
    ...(node.zone ? [["Zone", node.zone]] : []),
    ["Leads", listed(node.leads) || "nothing"],
    ["Last heard", node.silence_ms == null ? null : `${duration(node.silence_ms)} ago`],
    ["Entries to apply", node.behind_entries],
    ["Sync, p99", resources && duration(resources.sync_p99_ms)],
    ["Disk free", resources?.disk_size_bytes && `${size(resources.disk_free_bytes)} of ${size(resources.disk_size_bytes)}`],
    ["Memory", resources && `${size(resources.memory_bytes)} of ${size(resources.memory_limit_bytes)}`],
    ["Certificate expires", node.certificate_expires?.slice(0, 10)],
  ])}</li>`;
}

function lastHour({ time, load, last_hour: minutes, incidents }) {
  const start = time - (time % 60) - 59 * 60;
  const marks = incidents.map((incident) => (Date.parse(incident.detected) / 1000 - start) / 60).filter((at) => at >= 0);
  const chart = (name, key, unit) => {
    const values = Array.from({ length: 60 }, (_, at) => minutes.find((minute) => minute.time === start + at * 60)?.[key] ?? 0);
    return html`<div><dt>${name}</dt><dd><strong>${number(load[key])}</strong> ${unit}
      ${drawing((width) => course(values, marks, [[0, "1 h ago"], [30, "30 min"], [60, "now"]], width, `${name} in the last hour`))}</dd></div>`;
  };
  return html`<section class="card"><h2>The last hour</h2><dl class="courses">
    ${chart("Requests", "requests_per_second", "per second")}${chart("Errors", "errors_per_second", "per second")}
    ${chart("Latency, p99", "p99_ms", "ms")}</dl>${marks.length ? html`<p class="note">Dashed lines are incidents.</p>` : ""}</section>`;
}

function nowPage(overview) {
  const { summary, incidents, nodes } = overview, isOut = summary.level === "unavailable";
  const open = incidents.findLast((incident) => !incident.closed), last = open ?? incidents.at(-1);
  const head = html`<h1 class="${isOut ? "broken" : ""}" aria-live="polite">${summary.headline}</h1>
    <p class="lead">${last ? html`Latest incident: ${incidentLink(last, date(last.detected))}. ${describe(last)}.` : "No incident is recorded."}</p>`;
  return html`
    ${summary.level === "healthy" ? html`<div class="calm"><div>${head}</div>${drawing(() => bowl(incidents.slice(-12)))}</div>` : head}
    <dl class="answers card">${answerCell("Clients", summary.clients)}${answerCell("Lost data", summary.lost)}
      ${answerCell("Repair", summary.repair)}${answerCell("Action", summary.action, isOut ? "act" : summary.steps.length ? "you" : "")}</dl>
    ${summary.steps.length > 1 && html`<section class="card"><h2>What to do</h2><ol class="steps">${summary.steps.map((step) =>
      html`<li><b>${step.title}:</b> ${step.detail}${command(step)}</li>`)}</ol></section>`}
    ${open && !isOut && html`<section class="card"><h2>${incidentLink(open, describe(open))}</h2>
      ${seam(open, nodes.map((node) => node.id), overview.time * 1000)}${legend}</section>`}
    <ul class="nodes" aria-label="Nodes">${nodes.map(nodeCard)}</ul>${lastHour(overview)}`;
}

// Spaces and data

function archiveSection(archive) {
  const moment = (milliseconds) => date(new Date(milliseconds).toISOString());
  const note = (space) => space.state !== "archiving" && html`<br>${state(space.state)}`;
  return html`<h2>Restorable periods</h2>
    <p class="lead">${archive.is_failing && state("The archive fails.", true)}
      At most ${archive.lag_seconds + 1} s of writes are not archived yet.</p>
    ${table(archive.spaces, [
      ["Space", "", (s) => html`<b>${s.name}</b>${note(s)}`],
      ["From", "", (s) => s.periods.map((period) => html`${moment(period.from_ms)}<br>`)],
      ["Until", "", (s) => s.periods.map((period) => html`${moment(period.until_ms)}<br>`)],
    ])}`;
}

function spacesPage({ spaces, node, archive }) {
  const out = spaces.filter((space) => space.failures_tolerated < 0).length;
  return html`<h1 class="${out ? "broken" : ""}">${counted(spaces.length, "space")}, ${out ? `${out} unavailable` : "all available"}</h1>
    <p class="lead">As node ${node} sees them.</p>
    ${table(spaces, [
      ["Space", "", (s) => html`<a href="#spaces/${s.name}"><b>${s.name}</b></a><br>${state(`${s.kind}, ${s.strategy}`)}`],
      ["Replicas on", "wide", (s) => s.nodes.join(", ")],
      ["Leader", "r", (s) => s.leader ?? "none"],
      ["Keys", "r wide", (s) => number(s.keys)],
      ["Size", "r wide", (s) => size(s.bytes)],
      ["On disk", "r wide", (s) => s.disk_bytes == null ? "unknown" : size(s.disk_bytes) + (s.max_disk ? ` of ${size(s.max_disk)}` : "")],
      ...(spaces.some((s) => s.standbys) ? [["Standbys' flush / replay lag", "r wide", (s) => (s.standbys ?? []).map((standby) =>
        html`node ${standby.node}: ${size(standby.flush_lag_bytes)} / ${size(standby.replay_lag_bytes)}<br>`)]] : []),
      ["Failures tolerated", "r", (s) => s.failures_tolerated < 0 ? state("unavailable", true) : s.failures_tolerated],
      ...(spaces.some((s) => s.critical_zones) ? [["Survives a zone", "r wide", (s) =>
        s.critical_zones?.length ? state(`not ${s.critical_zones.join(", ")}`, true) : "any one"]] : []),
    ])}${archive && archiveSection(archive)}`;
}

function spacePage({ spaces, availability }, name) {
  const space = spaces.find((space) => space.name === name);
  if (!space) return html`<h1>There is no space ${name}.</h1>`;
  const isOut = space.failures_tolerated < 0, time = (ms) => ms ? duration(ms) : "none";
  const head = html`<h1 class="${isOut ? "broken" : ""}">${name} is ${isOut ? "unavailable" : "available"}.</h1>
    <p class="lead">${space.kind}, ${space.strategy}, on nodes ${space.nodes.join(", ")}.
    ${space.leader != null && `Node ${space.leader} leads it.`}</p>`;
  if (availability?.space !== name) return head;
  const period = (title, totals, days) => html`<section class="card"><h2>${title}</h2>${facts([
    ["Without service", time(totals.seconds_without_service * 1000)],
    ["Refused requests", number(totals.refused_requests)],
    ["Longest wait", time(totals.longest_wait_ms)],
    ["Measured", totals.seconds_unmeasured ? `only ${duration((days * 86400 - totals.seconds_unmeasured) * 1000)} of it` : "all of it"],
  ])}</section>`;
  return html`${head}<div class="two">${period("Last day", availability.last_day, 1)}${period("Last 30 days", availability.last_30_days, 30)}</div>
    <h2>Latest failovers</h2>${availability.failovers.length ? table([...availability.failovers].reverse(), [
      ["When", "", (f) => html`${date(f.time)}${f.group !== name && html`<br>${state(f.group)}`}`],
      ["Leader", "", (f) => `${f.from ?? "?"} → ${f.to ?? "?"}`],
      ["Incident", "", (f) => f.incident ? incidentLink({ id: f.incident }, f.incident) : "none"],
      ["Loss", "r", (f) => f.loss],
    ]) : html`<p class="lead">None is recorded.</p>`}`;
}

function scrubCard(scrub) {
  const age = scrub.oldest_unverified_seconds;
  return html`<section class="card cells"><h2>Node ${scrub.id}</h2>${scrub.state === "unknown"
    ? html`<p class="note">This node has sent no report.</p>`
    : html`<p class="note">The scrubber is ${scrub.state}.
        ${scrub.total_bytes > 0 && `It has checked ${size(Math.min(scrub.checked_bytes, scrub.total_bytes))} of ${size(scrub.total_bytes)}.`}
        ${age == null ? "No pass has ended since the node started." : `The oldest check is ${duration(Math.max(1, age) * 1000)} old.`}
        Corrupt items: ${scrub.damaged} found, ${scrub.repaired} repaired.</p>${drawing((width) => cells(scrub, width))}`}</section>`;
}

function dataPage({ data }) {
  const open = sum(data.map((scrub) => scrub.open ?? 0));
  return html`<h1 class="${open ? "broken" : ""}">${open ? `${counted(open, "corrupt item")} to repair` : "No known corruption"}</h1>
    <p class="lead">Dark cells show how much the latest pass has checked. Each green cell is a repair, and each red one awaits
      repair. <code>kintsugi scrub --now</code> checks everything at once.</p>${data.map(scrubCard)}`;
}
