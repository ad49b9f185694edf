const UNPRINTABLE =
  /[\p{Cc}\u00ad\u061c\u200b\u200e\u200f\u2028-\u202e\u2060-\u2064\u2066-\u206f\ufeff\ufff9-\ufffb\ufffe\uffff]/gu;

const escape = (char: string) => (char === "\n" ? "\\n" : `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`);

/** A text that no spreadsheet takes for a formula. Keep it the same as `csv_cell` in crates/describe. */
export const csvCell = (text: string) =>
  text.replace(UNPRINTABLE, escape).replace(/(?<=^|;)(?=[\s"]*[=+\-@＝＋－＠])/g, "'");

const quote = (cell = "") => (/[",]/.test(cell) ? `"${cell.replaceAll('"', '""')}"` : cell);

/** Figures are not guarded, so that a negative one stays a number. */
export const csvRow = (texts: string[], figures: (string | undefined)[] = []) =>
  `${[...texts.map(csvCell), ...figures].map(quote).join(",")}\n`;
