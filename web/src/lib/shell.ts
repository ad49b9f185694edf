/** A call of `quorate`. */
export interface Invocation {
  verb: string;
  args?: (string | number)[];
  /** Empty and false values are left out, true is a switch, and a list repeats its flag. */
  flags?: Record<string, string | number | boolean | string[] | undefined>;
  /** A document for standard input. */
  input?: object;
}

const quote = (word: string) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

/** Flags whose value is optional take it only after "=". */
const isAttached = (value: string) => value.startsWith("-") || ["true", "false"].includes(value);

/** A notice of 0 is no default. */
const withoutDefaults = (key: string, value: unknown) =>
  key !== "notice_ms" && ['""', "0", "false", "[]"].includes(JSON.stringify(value)) ? undefined : value;

/** The text for a POSIX shell. */
export function commandLine({ verb, args = [], flags = {}, input }: Invocation): string {
  const options = Object.entries(flags).flatMap(([name, values]) =>
    [values].flat().flatMap((value) => {
      if (value === undefined || value === "" || value === false) return [];
      if (value === true) return `--${name}`;
      return `--${name}${isAttached(String(value)) ? "=" : " "}${quote(String(value))}`;
    }),
  );
  if (input) options.push("-f -");
  const operands = args.map((word) => quote(String(word)));
  const looksLikeFlag = args.some((word) => String(word).startsWith("-"));
  const line = ["quorate", verb, ...(looksLikeFlag ? [...options, "--", ...operands] : [...operands, ...options])];
  return line.join(" ") + (input ? ` <<'END'\n${JSON.stringify(input, withoutDefaults, 2)}\nEND` : "");
}
