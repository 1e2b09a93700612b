// The page for ordinary days, from /api/v1/daily. Only what needs an action is amber.

const day = 86_400, maxUnverifiedDays = 31;
const moment = (seconds) => date(new Date(seconds * 1000).toISOString());
const span = (seconds) => seconds < 120 ? `${Math.max(0, Math.round(seconds))} s` : duration(seconds * 1000);
const needed = (text) => html`<span class="state needed">${text}</span>`;
const action = ([text, line]) => html`<div class="action"><b>${text}</b>${line && html`<pre>${line}</pre>`}</div>`;

/** Each is a sentence and a command. */
function backupActions({ backups, time }) {
  const status = "kintsugi backup status";
  if (!backups) return [];
  if (backups.every_seconds == null) return [["Schedule backups.", "kintsugi backup schedule --help"]];
  if (backups.is_failing || backups.archive?.is_failing) return [["Find out why backups fail.", status]];
  if (backups.overdue_age_seconds != null) return [["Find out why a backup is overdue.", status]];
  if (backups.has_failed_verification) return [["Find out why the verification failed.", status]];
  // A continuous schedule tests itself.
  const isUnverified = !backups.archive && backups.last_good != null && time - (backups.last_verified ?? 0) > maxUnverifiedDays * day;
  return isUnverified ? [["Verify the backups.", "kintsugi backup verify --help"]] : [];
}

function certificateActions({ certificates }) {
  const due = certificates.filter((each) => each.is_lacking || each.certificate?.is_due).map((each) => each.node);
  return due.length ? [[`Replace the certificate of node ${due.join(", ")}.`, "kintsugi doctor --dir /var/lib/kintsugi"]] : [];
}

/** Rows that say from when until when every space that is being archived can be restored. */
function restorable({ archive, last_good: last }) {
  const only = (text) => [["Restorable", text]];
  if (!archive) return only(last == null ? "nothing" : "the moment of each backup");
  const spaces = archive.spaces.filter((space) => ["archiving", "awaiting base"].includes(space.state));
  const periods = spaces.map((space) => space.periods.at(-1)).filter(Boolean);
  if (!periods.length) return only("nothing, until the first base is stored");
  const from = Math.max(...periods.map((period) => period.from_ms)), until = Math.min(...periods.map((period) => period.until_ms));
  if (periods.length < spaces.length || from > until) return only(html`<a href="#spaces">differs by space</a>`);
  return [...only(html`<a href="#spaces">any moment</a>`), ["From", moment(from / 1000)], ["Until", moment(until / 1000)]];
}

function backupsCard(daily) {
  const { backups = {}, time } = daily, ago = (seconds) => `${span(time - seconds)} ago`;
  const kind = `${backups.archive ? ", continuous" : ""}, ${backups.is_encrypted ? "" : "not "}encrypted`;
  return html`<section class="card" id="backups"><h2>Backups</h2>${facts([
    ["Schedule", backups.every_seconds == null ? "none" : `every ${span(backups.every_seconds)}${kind}`],
    ["Last good", backups.last_good == null ? "none" : `${ago(backups.last_good)}, ${size(backups.last_good_bytes)}`],
    ["Next", backups.next_due == null ? null : backups.next_due > time ? `in ${span(backups.next_due - time)}` : "now"],
    ["Verified", backups.last_verified == null ? "never" : `${ago(backups.last_verified)}${backups.has_failed_verification ? ", and failed" : ""}`],
    ...restorable(backups),
  ])}${backupActions(daily).map(action)}</section>`;
}

function certificatesCard(daily) {
  const { certificates, time } = daily, left = (iso) => Date.parse(iso) / 1000 - time;
  const authority = certificates.map((each) => each.certificate?.authority).find(Boolean);
  const row = ({ node, certificate, is_lacking: isLacking }) => {
    if (!certificate) return [`Node ${node}`, isLacking ? needed("no usable certificate") : "plain text"];
    const life = left(certificate.expires) > 0 ? `valid for ${span(left(certificate.expires))}` : "expired";
    const text = life + (certificate.renews ? `, renews in ${span(left(certificate.renews))}` : "") + (certificate.is_required === false ? "; optional" : "");
    return [`Node ${node}`, certificate.is_due ? needed(text) : text];
  };
  return html`<section class="card" id="certificates"><h2>Certificates</h2>${facts([
    ...certificates.map(row),
    ["Authority", authority && `the cluster's own, until ${authority.expires?.slice(0, 10)}`],
    ["Fingerprint", authority && html`<span title="${authority.fingerprint}">${authority.fingerprint.slice(0, 23)}…</span>`],
    ["Previous one works until", authority?.overlap_until && date(authority.overlap_until)],
  ])}${certificateActions(daily).map(action)}</section>`;
}

const protocols = { redis: "Redis", postgres: "PostgreSQL", s3: "S3" };

function clientsSection({ clients, only_user: user }) {
  const note = user ? `Only an administrator sees the connections of users other than ${user}.` : "Open connections that have logged in.";
  return html`<div id="clients"><h2>Connected clients</h2><p class="note">${clients.length ? "" : "None. "}${note}</p>
    ${clients.length > 0 && table(clients, [
      ["User", "", (c) => html`<b>${c.user}</b>`],
      ...Object.entries(protocols).map(([key, name]) => [name, "r", (c) => number(c.connections[key] ?? 0)]),
      ["On nodes", "r wide", (c) => c.nodes.join(", ")],
    ])}</div>`;
}

function slowestSection({ slowest }) {
  return html`<div id="slowest"><h2>Slowest requests of the last hour</h2>
    <p class="note">${slowest.length ? "What the client waited." : "None took 10 ms or more."}
      Keys and statements stay private; an administrator finds Redis's with <code>SLOWLOG GET</code>.</p>
    ${slowest.length > 0 && table(slowest, [
      ["Request", "", ({ request }) => html`<b>${protocols[request.protocol]}</b> ${request.operation?.toUpperCase()}`],
      ["Space", "anywhere", ({ request }) => request.space || "–"],
      ["Node", "r wide", ({ node }) => node],
      ["When", "r wide", ({ request }) => moment(request.time).slice(11)],
      ["Took", "r", ({ request }) => duration(request.ms)],
    ])}</div>`;
}

function dailyPage({ daily, summary }) {
  if (!daily) return html`<h1>Asking the nodes…</h1>`;
  const count = backupActions(daily).length + certificateActions(daily).length;
  return html`<h1>${count ? `${counted(count, "thing")} to do` : "No routine work is due"}</h1>
    <p class="lead">${summary.level !== "healthy" && html`<a href="#now">${summary.headline}</a>`}
      ${daily.unreported.length > 0 && `Node ${daily.unreported.join(", ")} has sent no details.`}
      <code>kintsugi doctor</code> has the whole checklist.</p>
    <div class="two even">${backupsCard(daily)}${certificatesCard(daily)}</div>
    ${clientsSection(daily)}${slowestSection(daily)}`;
}
