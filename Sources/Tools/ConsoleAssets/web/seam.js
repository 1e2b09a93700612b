// Draws incidents. Every function takes what /api/v1/incidents gives and returns the text of an SVG.
// No inline styles: the content security policy forbids them; classes carry the colours.

const round = (value) => Math.round(value * 10) / 10;
const escapeHTML = (text) => String(text).replace(/[&<>"']/g, (c) => `&#${c.charCodeAt(0)};`);

/** 3.4 ms, 151 ms, 21 s, 2 min: three figures at most. */
function duration(ms) {
  if (ms == null) return "–";
  if (ms < 10) return `${ms.toFixed(1)} ms`;
  if (ms < 1000) return `${Math.round(ms)} ms`;
  if (ms < 120_000) return `${ms < 10_000 ? (ms / 1000).toFixed(1) : Math.round(ms / 1000)} s`;
  if (ms < 7_200_000) return `${Math.round(ms / 60_000)} min`;
  return ms < 172_800_000 ? `${Math.round(ms / 3_600_000)} h` : `${Math.round(ms / 86_400_000)} days`;
}

/** The same numbers for the same seed, so that a crack looks the same on every page and every day. */
function dice(seed) {
  let state = (seed * 2654435761) >>> 0 || 1;
  return () => {
    state ^= state << 13; state >>>= 0; state ^= state >>> 17; state ^= state << 5; state >>>= 0;
    return state / 2 ** 32;
  };
}

/** A broken line from one point to another, as a crack runs. */
function jagged(x1, y1, x2, y2, next, steps = 6, amount = 7) {
  const length = Math.hypot(x2 - x1, y2 - y1) || 1;
  const [nx, ny] = [-(y2 - y1) / length, (x2 - x1) / length];
  let path = `M${round(x1)} ${round(y1)}`;
  for (let i = 1; i < steps; i++) {
    const at = (i + (next() - 0.5) * 0.5) / steps, off = (next() - 0.5) * 2 * amount;
    path += `L${round(x1 + (x2 - x1) * at + nx * off)} ${round(y1 + (y2 - y1) * at + ny * off)}`;
  }
  return path + `L${round(x2)} ${round(y2)}`;
}

function ticks(max, wanted) {
  const raw = max / wanted, power = 10 ** Math.floor(Math.log10(raw));
  const step = [1, 2, 5, 10].find((f) => f * power >= raw) * power;
  return Array.from({ length: Math.floor(max / step + 1e-9) + 1 }, (_, i) => i * step);
}

/** T with a small r: the measures' own names. */
const measure = (name, index) => `${name}<tspan dy="3" font-size="9.5">${index}</tspan><tspan dy="-3"> </tspan>`;

const blamed = (incident) => incident.nodes ?? [incident.node];

const lane = { top: 74, gap: 52, left: 58 };
const laneY = (at) => lane.top + at * lane.gap;

/** What clients felt: the outage itself, in milliseconds. */
function outage(incident, nodes, width) {
  // If no space was out, or one still is, there is no repair to draw.
  const change = incident.groups.findLast((group) => nodes.includes(group.to));
  const [detection, repair] = [incident.detection_ms[1], incident.recovery_ms?.[0]];
  const recovery = detection + (repair ?? 0);
  const worst = Math.max(1, recovery, ...Object.values(incident.delay_ms));
  const end = worst * 1.45, before = worst * 0.28;
  const right = width - 14;
  const x = (ms) => lane.left + ((ms + before) / (end + before)) * (right - lane.left);
  const bottom = laneY(nodes.length - 1) + 34;
  const next = dice(incident.id);
  const from = nodes.indexOf(incident.node), to = change ? nodes.indexOf(change.to) : -1;
  const out = [];

  for (const at of ticks(end, width < 420 ? 4 : 6)) {
    out.push(`<path class="axis" d="M${round(x(at))} ${lane.top - 18}V${bottom}"/>`,
      `<text x="${round(x(at))}" y="${bottom + 16}" text-anchor="middle">${at ? +at.toFixed(2) : "0"}${at === 0 ? " ms" : ""}</text>`);
  }
  // Brackets: R over its two parts.
  const bracket = (a, b, y) => `<path class="bracket" d="M${round(x(a))} ${y + 5}V${y}H${round(x(b))}V${y + 5}"/>`;
  if (repair != null) out.push(bracket(0, recovery, 20), `<text class="strong" x="${round(x(recovery / 2))}" y="14" text-anchor="middle">R ${duration(recovery)}</text>`);
  out.push(bracket(0, detection, 44));
  if (repair != null) out.push(bracket(detection, recovery, 44));
  // If a part is too short for its name, the name stands beside it.
  const named = (a, b, text, outside) => {
    const fits = x(b) - x(a) > 76;
    return `<text x="${round(fits ? x((a + b) / 2) : outside)}" y="${fits ? 38 : 48}" text-anchor="${fits ? "middle" : outside > x(a) ? "start" : "end"}">${text}</text>`;
  };
  out.push(named(0, detection, `${measure("T", "r")}${duration(detection)}`, x(0) - 6));
  if (repair != null) out.push(named(detection, recovery, `${measure("T", "c")}${duration(repair)}`, x(recovery) + 6));

  nodes.forEach((node, at) => {
    const y = laneY(at);
    out.push(`<text class="strong" x="0" y="${y + 4}">node ${node}</text>`);
    const delay = incident.delay_ms[node];
    if (delay) {
      out.push(`<rect class="waits" x="${round(x(0))}" y="${y + 8}" width="${round(x(delay) - x(0))}" height="14" rx="2"/>`,
        `<text x="${round(x(delay) + 6)}" y="${y + 20}">D ${duration(delay)}</text>`);
    }
    if (at === from) {
      out.push(`<path class="${change ? "leads" : "follows"}" d="M${lane.left} ${y}H${round(x(0))}"/>`, `<path class="gone" d="M${round(x(0) + 12)} ${y}H${right}"/>`,
        `<path class="crack" d="${jagged(x(0), y - 17, x(0) + 2, y + 17, next, 5, 6)}"/>`);
    } else if (at === to) {
      out.push(`<path class="follows" d="M${lane.left} ${y}H${round(x(detection))}"/>`, `<path class="mends" d="M${round(x(detection))} ${y}H${round(x(recovery))}"/>`,
        `<path class="leads" d="M${round(x(recovery))} ${y}H${right}"/>`);
    } else {
      out.push(`<path class="follows" d="M${lane.left} ${y}H${right}"/>`);
    }
  });
  // The seam: from the break to where it holds again.
  if (from >= 0 && to >= 0) out.push(`<path class="mendline grows" d="${jagged(x(0) + 2, laneY(from), x(detection), laneY(to), next, 7, 8)}"/>`);
  return svg(width, bottom + 22, out, `Node ${incident.node} failed. After ${duration(detection)} it was suspected${change ? `, ${duration(repair)} later node ${change.to} led` : ""}.`);
}

/** Until the node was in full service again, in milliseconds; null if it is not yet. */
const returnTime = (incident) =>
  incident.way_back_ms ?? (incident.closed ? Date.parse(incident.closed) - Date.parse(incident.detected) : null);

/** The node's return and the samples of P_r, in seconds. `now` is in milliseconds since 1970. */
function wayBack(incident, nodes, width, now) {
  const isBack = returnTime(incident) != null;
  const until = Math.max(0.01, (returnTime(incident) ?? now - Date.parse(incident.detected)) / 1000), end = until * 1.15;
  const right = width - 14, x = (s) => round(lane.left + (s / end) * (right - lane.left));
  const bottom = laneY(nodes.length - 1) + 34;
  const out = [`<text class="strong" x="0" y="40">${measure("P", "r")}</text>`];
  for (const at of ticks(end, width < 420 ? 4 : 6)) {
    out.push(`<path class="axis" d="M${x(at)} ${lane.top - 18}V${bottom}"/>`,
      `<text x="${x(at)}" y="${bottom + 16}" text-anchor="middle">${+at.toFixed(3)}${at === 0 ? " s" : ""}</text>`);
  }
  let free = Infinity;
  for (const [name, at] of [["close", until], ["30s", 30], ["5s", 5], ["1s", 1]]) {
    const rate = incident.recovery_rate[name], top = round(48 - 30 * rate);
    if (rate == null || at > until || x(at) > free) continue;
    out.push(`<path class="follows wide9" d="M${x(at)} 48V${top}"/>`,
      `<text x="${x(at)}" y="${top - 5}" text-anchor="middle">${rate.toFixed(2)}</text>`);
    free = x(at) - 34;
  }
  const words = `${isBack ? "back after" : "out for"} ${duration(until * 1000)}`;
  nodes.forEach((node, at) => {
    const y = laneY(at), leads = incident.groups.some((group) => group.to === node);
    out.push(`<text class="strong" x="0" y="${y + 4}">node ${node}</text>`);
    if (!blamed(incident).includes(node)) return out.push(`<path class="${leads ? "leads" : "follows"}" d="M${lane.left} ${y}H${right}"/>`);
    out.push(`<path class="gone" d="M${lane.left + 6} ${y}H${x(until)}"/>`,
      `<text class="${isBack ? "strong" : "redtext"}" x="${x(until)}" y="${y - 10}" text-anchor="end">${words}</text>`);
    if (isBack) out.push(`<path class="mends" d="M${x(until)} ${y}H${right}"/>`);
  });
  return svg(width, bottom + 22, out, `Node ${incident.node}: ${words}.`);
}

/** One incident in a row of a list: its detection, repair and end, on a logarithmic scale. */
function row(incident, width = 260) {
  const height = 26, y = 11, low = Math.log10(0.5), high = Math.log10(600_000);
  const x = (ms) => round(2 + ((Math.log10(Math.max(ms, 0.5)) - low) / (high - low)) * (width - 4));
  const detection = incident.detection_ms[1], recovery = incident.recovery_ms?.[1] ?? detection, back = returnTime(incident);
  const out = [1, 10, 100, 1000, 10_000, 100_000].map((at) => `<path class="axis" d="M${x(at)} 2V${height - 4}"/>`);
  if (back) out.push(`<path class="expected" d="M${x(recovery)} ${y}H${x(Math.max(back, recovery))}"/>`);
  out.push(`<path class="gone" d="M2 ${y}H${x(detection)}"/>`,
    `<path class="mends" d="M${x(detection)} ${y}H${Math.max(x(recovery), x(detection) + 3)}"/>`);
  return svg(width, height, out, `Detected after ${duration(detection)}.`);
}

/** The scale that the rows share. */
function scale(width = 260) {
  const low = Math.log10(0.5), high = Math.log10(600_000), x = (ms) => 2 + ((Math.log10(ms) - low) / (high - low)) * (width - 4);
  const names = { 1: "1 ms", 100: "0.1 s", 10_000: "10 s" };
  return svg(width, 18, Object.entries(names).map(([ms, name]) => `<text x="${round(x(ms))}" y="13" text-anchor="middle">${name}</text>`), "Time after the fault, in powers of ten");
}

/** The bowl: a crack for each incident, gold if it is closed. */
function bowl(incidents, width = 420, plain = false) {
  const height = width * 0.66, cx = width / 2, w = width * 0.46, dip = plain ? 0 : width * 0.055, rim = width * 0.03 + dip;
  const deep = height * 0.8 - dip, foot = w * 0.36, floor = rim + deep;
  const wall = `C${cx + w * 0.99} ${rim + deep * 0.62} ${cx + w * 0.72} ${floor} ${cx + foot} ${floor}H${cx - foot}C${cx - w * 0.72} ${floor} ${cx - w * 0.99} ${rim + deep * 0.62} ${cx - w} ${rim}`;
  const front = `M${cx - w} ${rim}A${w} ${dip || 0.01} 0 0 0 ${cx + w} ${rim}${wall}Z`;
  const id = `inside${width}`, out = [`<clipPath id="${id}"><path d="${front}"/></clipPath>`];
  if (!plain) out.push(`<ellipse class="hollow" cx="${cx}" cy="${rim}" rx="${w}" ry="${dip}"/>`, `<path class="bowl" d="M${cx - foot * 0.9} ${floor}l${foot * 0.08} ${height * 0.05}H${cx + foot * 0.82}l${foot * 0.08} ${-height * 0.05}Z"/>`);
  out.push(`<path class="bowl" d="${front}"/>`, `<g clip-path="url(#${id})">`);
  incidents.forEach((incident, at) => {
    const next = dice(incident.id * 7 + 3), kind = incident.state === "closed" ? "goldline" : "crack";
    // Cracks share the rim among them, and lean towards the foot.
    const place = ((at + 0.5 + (next() - 0.5) * 0.7) / incidents.length) * 2 - 1;
    const start = [cx + place * w * 0.96, rim + dip * Math.sqrt(1 - place * place)];
    const length = 0.4 + 0.13 * Math.log10(1 + incident.detection_ms[1] + (incident.repair_ms ?? 0)) + next() * 0.15;
    const aim = [cx + place * foot * 1.2 + (next() - 0.5) * w * 0.4, floor];
    const end = [start[0] + (aim[0] - start[0]) * length, start[1] + (aim[1] - start[1]) * length];
    out.push(`<path class="${kind}" d="${jagged(...start, ...end, next, plain ? 3 : 9, width * 0.016)}"/>`);
    if (plain) return;
    const fork = 0.3 + next() * 0.4, from = [start[0] + (end[0] - start[0]) * fork, start[1] + (end[1] - start[1]) * fork];
    const side = (next() > 0.5 ? 1 : -1) * width * (0.05 + next() * 0.08);
    out.push(`<path class="${kind} thin" d="${jagged(...from, from[0] + side, from[1] + Math.abs(side) * (0.5 + next()), next, 5, width * 0.008)}"/>`);
  });
  out.push("</g>");
  return svg(width, height, out, `${incidents.length} incidents, ${incidents.filter((i) => i.state === "closed").length} of them closed.`, true);
}

/**
 * Values over equal periods, with a line at each of `marks`. `labels` are pairs of a place and a text, for the time axis.
 * Places and marks are counted in periods.
 */
function course(values, marks, labels, width, title, height = 84) {
  const most = Math.max(...values, 0) || 1, unit = ticks(most, 2)[1] ?? 10 ** Math.ceil(Math.log10(most));
  const levels = Array.from({ length: Math.ceil(most / unit - 1e-9) + 1 }, (_, at) => at * unit);
  const left = 40, step = (width - left) / Math.max(1, values.length);
  const x = (at) => round(left + at * step), y = (value) => round(height - (value / levels.at(-1)) * (height - 8));
  const line = values.map((value, at) => `V${y(value)}H${x(at + 1)}`).join("");
  const anchor = (at) => at === 0 ? "start" : at === values.length ? "end" : "middle";
  return svg(width, height + 20, [
    ...levels.map((level) => `<path class="axis" d="M${left} ${y(level)}H${x(values.length)}"/>
      <text class="level" x="${left - 6}" y="${y(level) + 4}" text-anchor="end">${level.toLocaleString("en", { notation: "compact", maximumSignificantDigits: 3 })}</text>`),
    `<path class="ratefill" d="M${left} ${height}${line}V${height}Z"/>`,
    ...marks.map((at) => `<path class="mark" d="M${x(at)} 2V${height}"/>`),
    `<path class="course" d="M${left} ${height}${line}"/>`,
    ...labels.map(([at, text]) => `<text x="${x(at)}" y="${height + 17}" text-anchor="${anchor(at)}">${text}</text>`),
  ], title);
}

/** A scrub as cells: dark for the fraction checked, then one green cell for each repair and one red for each open corruption. */
function cells(scrub, width) {
  const size = 11, step = 13, columns = Math.floor(width / step), count = columns * 3;
  const fraction = scrub.total_bytes ? scrub.checked_bytes / scrub.total_bytes : 0;
  const out = Array.from({ length: count }, (_, i) => {
    const kind = i < scrub.open ? "bad" : i < scrub.open + scrub.repaired ? "fixed" : i < fraction * count ? "checked" : "unchecked";
    return `<rect class="${kind}" x="${Math.floor(i / 3) * step}" y="${(i % 3) * step}" width="${size}" height="${size}" rx="2"/>`;
  });
  return svg(columns * step, 3 * step, out, `${Math.round(fraction * 100)}% checked`);
}

function svg(width, height, parts, title, scales = false) {
  return `<svg viewBox="0 0 ${round(width)} ${round(height)}" ${scales ? "" : `width="${round(width)}" height="${round(height)}"`} role="img" aria-label="${escapeHTML(title)}">${parts.join("")}</svg>`;
}
