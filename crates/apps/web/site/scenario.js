// Changes the text of a scenario. Comments and all other lines stay as they are.

export const EXAMPLE = `name = "playground"
on = "sim"
protocol = "rumormill"
seed = 1

[cluster]
nodes = 500

[network]
latency = "10ms"
jitter = "5ms"
loss = 0.0

[workload]
writes_per_second = 0.2

[phases]
warm_up = "0s"
measure = "1m"

[[write]]
at = "200ms"
`;

const isHeader = (line) => line.trimStart().startsWith("[");

/** Returns the text with another value for a key, such as "cluster.nodes". */
export function withValue(text, path, value) {
  const [key, table] = path.split(".").reverse();
  const setting = `${key} = ${JSON.stringify(value)}`;
  const lines = text.split("\n");
  let first = 0;
  if (table) {
    first = 1 + lines.findIndex((line) => line.trim() === `[${table}]`);
    if (first === 0) {
      // A new table must come before the lists, such as [[fault]].
      const list = lines.findIndex((line) => line.startsWith("[["));
      lines.splice(list < 0 ? lines.length : list, 0, `[${table}]`, setting, "");
      return lines.join("\n");
    }
  }
  const rest = lines.slice(first).findIndex(isHeader);
  const last = rest < 0 ? lines.length : first + rest;
  const place = lines.findIndex((line, at) => at >= first && at < last && line.split("=")[0].trim() === key);
  lines.splice(place < 0 ? first : place, place < 0 ? 0 : 1, setting);
  return lines.join("\n");
}

/** The value of a key with a text, such as "protocol", if a line has it. */
export function valueOf(text, path) {
  const key = path.split(".").at(-1);
  return new RegExp(`^\\s*${key} = "([\\w-]+)"`, "m").exec(text)?.[1];
}

/** Returns the text without a list of tables, such as "zones". */
export function withoutList(text, list) {
  let isInList = false;
  const rest = text.split("\n").filter((line) => {
    if (isHeader(line)) isInList = line.trim() === `[[${list}]]`;
    return !isInList;
  });
  return rest.join("\n");
}

/** Returns the text with one more entry in a list of tables, such as "fault". */
export function withEntry(text, list, entry) {
  const lines = Object.entries(entry).map(([key, value]) => `${key} = ${JSON.stringify(value)}\n`);
  return `${text.trimEnd()}\n\n[[${list}]]\n${lines.join("")}`;
}
