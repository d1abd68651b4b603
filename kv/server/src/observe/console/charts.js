// The charts of the console: lines by uPlot, and the heat map.

export const count = number => number.toLocaleString("en", { maximumFractionDigits: number < 10 ? 1 : 0 });
export const clock = ms => new Date(ms).toLocaleTimeString("en-GB");
export const micros = us => us < 1e3 ? `${count(us)} µs` : us < 1e6 ? `${count(us / 1e3)} ms` : `${count(us / 1e6)} s`;

// Creates a chart of named, coloured lines. Returns a function that draws points, given the values of each.
export function lines(id, colours, format) {
  const place = document.getElementById(id);
  const axis = { stroke: "#7c838c", grid: { stroke: "#8882", width: 1 }, ticks: { show: false } };
  // Without the pointer, the legend shows the newest value.
  const value = (chart, hovered, series, index) => {
    const shown = index === null ? chart.data[series].at(-1) : hovered;
    return shown == null ? "–" : series ? format(shown) : clock(shown * 1000);
  };
  const chart = new uPlot({
    width: place.clientWidth, height: 170,
    cursor: { sync: { key: "time" }, drag: { x: false } },
    scales: { y: { range: (_, min, max) => [0, 1.1 * max || 1] } },
    axes: [{ ...axis, size: 24, space: 90, values: (_, times) => times.map(time => clock(time * 1000)) },
      { ...axis, size: 70, values: (_, values) => values.map(format) }],
    series: [{ value }, ...Object.entries(colours).map(([label, stroke]) => ({ label, stroke, value, width: 2 }))],
  }, [[], ...Object.keys(colours).map(() => [])], place);
  new ResizeObserver(() => chart.setSize({ width: place.clientWidth, height: 170 })).observe(place);
  return (points, values) => chart.setData([points.map(point => point.time_ms / 1000),
    ...Object.keys(colours).map((_, line) => points.map(point => values(point)[line]))]);
}

const SHADES = [[20, 18, 43], [86, 32, 122], [186, 55, 92], [247, 141, 30], [252, 240, 150]];

function shade(part) {
  const at = Math.min(part, 0.999) * (SHADES.length - 1), low = Math.floor(at);
  return `rgb(${SHADES[low].map((it, channel) => it + (SHADES[low + 1][channel] - it) * (at - low)).join(" ")})`;
}

// Draws a row for each range of keys, and a column for each point.
export function heatMap({ rows, columns }, points) {
  const canvas = document.querySelector("#heat canvas"), say = (id, text) => document.getElementById(id).textContent = text;
  [canvas.width, canvas.height] = [Math.max(1, columns.length), Math.max(1, rows.length)];
  const peak = Math.max(0, ...columns.map(column => Math.max(0, ...column))), pen = canvas.getContext("2d");
  columns.forEach((column, x) => column.forEach((rate, y) => {
    pen.fillStyle = shade(peak && Math.sqrt(rate / peak));
    pen.fillRect(x, y, 1, 1);
  }));
  const labels = document.getElementById("heat-keys"), step = Math.ceil(rows.length / 11);
  labels.replaceChildren(...rows.filter((_, row) => row % step === 0).map((key, nth) => {
    const label = Object.assign(document.createElement("span"), { textContent: key, title: key });
    // A last label with less room than the others would be cut off.
    if (rows.length - nth * step < step) label.textContent = "";
    label.style.gridRow = `span ${Math.min(step, rows.length - nth * step)}`;
    return label;
  }));
  say("heat-from", points.length ? clock(points[0].time_ms) : "");
  say("heat-to", points.length ? clock(points.at(-1).time_ms) : "");
  canvas.onmouseleave = () => say("heat-cell", rows.length ? `brightest: ${count(peak)} requests/s` : "no requests");
  canvas.onmousemove = event => {
    const x = Math.floor(event.offsetX / canvas.clientWidth * columns.length);
    const y = Math.floor(event.offsetY / canvas.clientHeight * rows.length);
    if (columns[x]?.[y] === undefined) return;
    say("heat-cell", `${rows[y]} .. ${rows[y + 1] ?? ""} at ${clock(points[x].time_ms)}: ${count(columns[x][y])} requests/s`);
  };
  if (!canvas.matches(":hover")) canvas.onmouseleave();
}
