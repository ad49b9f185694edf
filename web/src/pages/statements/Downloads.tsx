import { ApiError } from "../../api/http";
import { toast } from "../../components/Toast";
import { save } from "../../lib/save";

const FORMATS = [
  ["JSON", "", ".json"],
  ["CSV", "csv", ".csv"],
  ["FOCUS", "focus", "-focus.csv"],
] as const;

interface Props {
  name: string;
  load: (format: string, signal: AbortSignal) => Promise<{ json: unknown; csv: string }>;
}

export function Downloads({ name, load }: Props) {
  const download = (format: string, suffix: string) => {
    load(format, new AbortController().signal).then(
      ({ json, csv }) => save(new Blob([format ? csv : `${JSON.stringify(json, null, 2)}\n`]), name + suffix),
      (error: unknown) => toast(ApiError.from(error).message),
    );
  };
  return FORMATS.map(([label, format, suffix]) => (
    <button key={label} type="button" class="small" onClick={() => download(format, suffix)}>
      {label}
    </button>
  ));
}
