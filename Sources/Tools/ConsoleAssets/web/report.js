// Draws a drill's report from the result that is embedded in the page.

function reportPage(result) {
  const { faults, spaces, writes_per_second: writes } = result, recorded = faults.filter((fault) => fault.incident);
  const total = (key) => number(sum(spaces.map((space) => space[key])));
  return html`<h1 class="${result.passed ? "" : "broken"}">${counted(faults.length, "fault")}.
      ${result.passed ? "Every guarantee held." : "The drill failed."}</h1>
    <p class="lead">Scenario ${result.scenario}, seed ${result.seed}, ${duration(result.seconds * 1000)}.
      Only primary-backup may lose writes, and no more than its incidents declare.</p>
    ${!result.passed && html`<section class="card"><h2>Failures</h2>
      <ol class="steps">${result.failures.map((failure) => html`<li>${failure}</li>`)}</ol></section>`}
    <section class="card"><h2>Acknowledged writes per second</h2>
      <p class="note">The peak is ${number(Math.max(...writes))}. Each dashed line is a fault.</p>
      ${drawing((width) => course(writes, faults.map((fault) => fault.second),
        ticks(writes.length * 0.95, width < 420 ? 4 : 9).map((at) => [at, `${+at.toFixed(1)}${at ? "" : " s"}`]), width, "Writes per second", 140))}
      ${figures([["Acknowledged", total("acknowledged")], ["Lost", total("lost")], ["Doubled", total("doubled")],
        ["Stale", total("stale")], ["Faults recorded", `${recorded.length} of ${faults.length}`]])}</section>
    ${table(spaces, [
      ["Clients", "", (s) => html`<b>${s.client}</b> ${state(s.strategy)}`],
      ["Acknowledged", "r wide", (s) => number(s.acknowledged)],
      ["Declared lost", "r wide", (s) => number(s.declared_lost)],
      ["Lost", "r", (s) => number(s.lost)],
      ["Doubled", "r", (s) => number(s.doubled)],
      ["Stale", "r", (s) => number(s.stale)],
    ])}
    ${table(faults, [
      ["Injected", "", (f) => html`${f.description}<br>${state(`at ${duration(f.second * 1000)}`)}`],
      ["Recorded", "", (f) => f.incident ? html`${describe(f.incident)}<br>${state(f.incident.kind)}` : state("missing", true)],
      ["Time error", "r wide", (f) => duration(f.time_error_ms)],
      ["Other incidents", "r wide", (f) => f.other_incidents.length],
      ["D", "r wide", (f) => duration(f.incident && longestDelay(f.incident))],
      ["R", "r", (f) => duration(f.incident?.recovery_ms?.[1])],
    ])}
    ${legend}
    ${recorded.map(({ description, incident, nodes }) => html`<section class="card"><h2>Incident ${incident.id}: ${description}</h2>
      ${seam(incident, nodes, Date.parse(incident.detected))}${figures(subscripted(measures(incident)))}</section>`)}`;
}

const renderReport = () =>
  show(document.getElementById("main"), reportPage(JSON.parse(document.getElementById("result").textContent)));
addEventListener("resize", renderReport);
renderReport();
