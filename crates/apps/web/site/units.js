// Numbers with units for people.

const digits = (number) => number.toLocaleString("en", { maximumSignificantDigits: 3 });

export const count = (number) => number.toLocaleString("en");

export function duration(milliseconds) {
  if (milliseconds === undefined) return "–";
  return milliseconds < 1000 ? `${digits(milliseconds)} ms` : `${digits(milliseconds / 1000)} s`;
}

export function rate(bytes) {
  if (bytes < 1000) return `${digits(bytes)} B/s`;
  return bytes < 1e6 ? `${digits(bytes / 1e3)} kB/s` : `${digits(bytes / 1e6)} MB/s`;
}
