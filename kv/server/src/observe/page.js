/* Shared by the pages of stores and schedulers. */
const bytes = number => {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let unit = 0;
  while (number >= 1024 && unit < 4) { number /= 1024; unit += 1; }
  return (unit && number < 10 ? number.toFixed(1) : Math.round(number)) + " " + units[unit];
};
const element = (name, text, type) => {
  const made = document.createElement(name);
  if (text !== undefined) made.textContent = text;
  if (type) made.className = type;
  return made;
};
/* Cells are texts, numbers or elements. */
const table = (id, heads, rows, none) => {
  const body = document.getElementById(id);
  const line = (cells, name) => {
    const made = element("tr");
    cells.forEach((cell, column) => {
      const place = element(name, undefined, typeof rows[0][column] === "number" ? "n" : "");
      place.append(cell);
      made.append(place);
    });
    return made;
  };
  const empty = element("tr");
  empty.append(element("td", none, "quiet"));
  body.replaceChildren(...(rows.length ? [line(heads, "th"), ...rows.map(row => line(row, "td"))] : [empty]));
};
