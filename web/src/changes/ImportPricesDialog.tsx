import { useState } from "preact/hooks";
import { importPrices, type PriceFileOptions } from "../api/commands";
import { ApiError } from "../api/http";
import { parsePrices } from "../api/reads";
import { Notice } from "../components/States";
import { choices, useForm } from "../hooks/useForm";
import { afterTyping, useQuery } from "../hooks/useQuery";
import { count, plural } from "../lib/format";
import { ChangeDialog } from "./ChangeDialog";
import { Notes } from "./Notes";

/** The most that one plan can have. The command line applies a longer list in parts. */
const MAX_PRICES = 8192;
const USE_COMMAND = "Import it with: quorate price import -f FILE";

/** The bytes go as they are, so that the node reads the file as the command line would. */
const base64Of = (file: File) =>
  new Promise<string>((resolve, reject) => {
    const reader = new FileReader();
    reader.onload = () => resolve((reader.result as string).split(",")[1] ?? "");
    reader.onerror = () => reject(new ApiError(`${file.name} cannot be read. Choose it again.`));
    reader.readAsDataURL(file);
  });

async function parse(file: File, options: PriceFileOptions, signal: AbortSignal) {
  await afterTyping(signal);
  const parsed = await parsePrices({ ...options, content: await base64Of(file) }, signal);
  if (parsed.prices.length > MAX_PRICES)
    throw new ApiError(`It has more than ${count(MAX_PRICES)} prices. ${USE_COMMAND}`);
  return parsed;
}

const describe = ({ message, problem }: ApiError) =>
  problem?.status === 413
    ? `It is too large to upload. ${USE_COMMAND}`
    : message.replace(/^content cannot be imported: /, "");

export function ImportPricesDialog() {
  const [chosen, setChosen] = useState<{ file?: File; turn: number }>({ turn: 0 });
  const { file, turn } = chosen;
  const { text, has, body, scopeField, select, lines, check } = useForm({
    scope: "",
    per: "",
    columns: "",
    ignore: "",
    show_skipped: "",
  });
  const listed = (name: "columns" | "ignore") =>
    text(name)
      .split(/\s*\n\s*/)
      .filter(Boolean);
  const options = {
    file_name: file?.name ?? "",
    ...body("scope", "per"),
    columns: listed("columns"),
    ignore: listed("ignore"),
    show_skipped: has("show_skipped"),
  };
  const { data, error } = useQuery([turn, options], async (signal) => file && parse(file, options, signal), {
    paused: true,
  });
  const withLine = (message: string) =>
    message.replace(
      /\S*prices\[(\d+)\](\.?)/,
      (_, index: string, dot: string) => `Line ${data?.line_numbers[Number(index)]}${dot && ": "}`,
    );
  return (
    <ChangeDialog
      title="Import prices"
      confirm="Import"
      done="The prices were imported."
      change={data && importPrices(data.prices, options)}
      hint={error ? "Nothing can be imported yet." : file ? "Reading the file…" : "Choose a file."}
      reword={withLine}
    >
      <p class="muted">A CSV, or LiteLLM's price file. Only prices that differ are set, and others stay.</p>
      <label class="field lines">
        <span>File</span>
        <input type="file" onChange={(event) => setChosen({ file: event.currentTarget.files?.[0], turn: turn + 1 })} />
      </label>
      <div class="fields">
        {scopeField("scope", "Default scope", "every tree")}
        {select("per", "Default unit (--per)", choices(["unit", "thousand", "million", "hour"], "as the file says"))}
      </div>
      <details>
        <summary>Columns and notes</summary>
        <div class="fields">
          {lines("columns", "Rename (--column)", "One per line, such as Team=scope")}
          {lines("ignore", "Leave out (--ignore)", "One heading per line")}
          {check("show_skipped", "Name every skipped entry (--show-skipped)")}
        </div>
      </details>
      {error && <Notice tone="danger">{describe(error)}</Notice>}
      {data && <p>The file has {plural(data.prices.length, "price")}.</p>}
      <Notes notes={data?.notes ?? []} />
    </ChangeDialog>
  );
}
