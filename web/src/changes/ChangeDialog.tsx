import type { ComponentChildren, VNode } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { type Change, dryRun } from "../api/http";
import type { ChangeResponse } from "../api/types";
import { replaceUrl } from "../app/router";
import { principal } from "../auth/rights";
import { Copyable } from "../components/Copyable";
import { closeDialog, Dialog, openDialog } from "../components/Dialog";
import { Field } from "../components/Fields";
import { Loading, Notice } from "../components/States";
import { toast } from "../components/Toast";
import { ReportMistake } from "../components/TypedFields";
import { words } from "../lib/format";
import { commandLine } from "../lib/shell";
import { preference, useStore } from "../lib/store";
import { Effects } from "./Effects";
import { labelled } from "./labelled";
import { Notes, notesOf, ResultDialog } from "./Notes";
import { unchangedInFact, unchangedInPreview, whyUnchanged } from "./unchanged";
import { usePreview } from "./usePreview";
import { useSend } from "./useSend";

const actor = preference("actor");

interface Props<T> {
  title: string;
  confirm: string;
  done: string | ((answer: T) => string);
  /** Why it changes nothing, if that differs from the usual reason of its command. */
  unchanged?: string;
  /** Absent while the form is incomplete; `hint` then says what is missing. */
  change?: Change;
  hint?: string;
  /** By default, the events of the dry run. */
  preview?: (answer: T) => ComponentChildren;
  /** A dialog for an answer that cannot be read again. */
  result?: (answer: T) => VNode;
  /** Where to go afterwards, if the change removes the subject of the page. */
  next?: string;
  /** For a change that no version guards: what it does. It is sent only while a new dry run has the same effect. */
  effect?: (answer: T) => unknown;
  /** Reads the quota again after somebody else has changed it. */
  onStale?: () => void;
  /** The reason, if the form has its own field for it. */
  reason?: string;
  /** Puts the error of a dry run into the terms of the form. */
  reword?: (message: string) => string;
  destructive?: boolean;
  children?: ComponentChildren;
}

/** Every change goes through here: a form, its dry run, and a confirmation that is safe to retry. */
export function ChangeDialog<T = ChangeResponse>(props: Props<T>) {
  const { effect, onStale, reword = String } = props;
  const [reason, setReason] = useState("");
  const [recheck, setRecheck] = useState<"running" | "differs">();
  const name = useStore(actor);
  const [behalf, setBehalf] = useState("");
  const form = useRef<HTMLFormElement>(null);
  const open = useRef(true);
  // A layout effect: the cleanup of `useEffect` waits for the next paint, and an outcome could arrive before it.
  useLayoutEffect(() => () => void (open.current = false), []);
  const refused = props.change?.inSteps ? "stopped, and any earlier steps stay" : "nothing was changed";
  const [mistakes, setMistakes] = useState<string[]>([]);
  const reportMistake = (message: string) => {
    setMistakes((old) => [...old, message]);
    return () => setMistakes((old) => old.toSpliced(old.indexOf(message), 1));
  };
  const explain = (command: string) => props.unchanged ?? whyUnchanged(command);

  const succeed = async (answer: T) => {
    if (props.result) return openDialog(props.result(answer));
    if (props.next && open.current) replaceUrl(props.next);
    // The last of several steps may find nothing left to do.
    const unchanged = change?.inSteps ? unchangedInPreview(preview.data) : await unchangedInFact(answer, preview.data);
    const success = typeof props.done === "string" ? props.done : props.done(answer);
    const done = unchanged ? `Nothing changed: ${explain(unchanged)}` : success;
    // A toast is gone too soon for a side effect that the preview did not show.
    const notes = notesOf(answer).filter((note) => !notesOf(preview.data).includes(note));
    if (open.current && notes.length > 0)
      return openDialog(
        <ResultDialog title={done}>
          <Notes notes={notes} />
        </ResultDialog>,
      );
    if (open.current) closeDialog();
    toast([done, ...notes].join(" "));
  };
  // Following a link closes the dialog, and the outcome must still be told.
  const { sending, unresolved, submit } = useSend(async (outcome) => {
    if (outcome.state === "done") await succeed(outcome.answer as T);
    else if (open.current) return;
    else if (outcome.state === "refused") toast(`${props.title}: ${refused}. ${labelled(outcome.error, null)}`);
    else toast(`${props.title}: the outcome is unknown. See the events before you try again.`);
  });
  const change = unresolved ?? (mistakes.length > 0 ? undefined : props.change);
  const preview = usePreview<T>(change);
  const idle = unchangedInPreview(preview.data);

  const refusal =
    sending.state === "refused" && JSON.stringify(sending.change) === JSON.stringify(change)
      ? sending.error
      : undefined;
  const error = refusal ?? preview.error;
  const stale = error?.problem?.reason.endsWith("VERSION_MISMATCH") === true;
  useEffect(() => {
    if (stale) onStale?.();
  }, [stale, error]);

  const why = (props.reason ?? reason).trim();
  const unknown = sending.state === "unknown";
  const busy = sending.state === "sending" || recheck === "running";
  const ready = change !== undefined && !busy && (unknown || (preview.data !== undefined && !stale));
  const confirm = async (confirmed: Change) => {
    if (effect && !unknown && preview.data !== undefined) {
      setRecheck("running");
      const fresh = await dryRun<T>(confirmed, new AbortController().signal).then(effect, () => undefined);
      const same = JSON.stringify(fresh) === JSON.stringify(effect(preview.data));
      setRecheck(same ? undefined : "differs");
      if (!same || !open.current) return preview.retry();
    }
    const by = principal() ? behalf.trim() || principal() : name.trim() || "dashboard";
    await submit(confirmed, { actor: by, reason: why });
  };
  const onSubmit = (event: Event) => {
    event.preventDefault();
    if (ready) void confirm(change);
  };

  return (
    <Dialog title={props.title} onClose={closeDialog} busy={busy}>
      <form ref={form} class="change" onSubmit={onSubmit}>
        <fieldset disabled={unknown || busy}>
          <ReportMistake.Provider value={reportMistake}>{props.children}</ReportMistake.Provider>
          <div class="fields">
            {props.reason === undefined && (
              <Field label="Reason" placeholder="Optional" value={reason} onChange={setReason} />
            )}
            {principal() ? (
              <Field label="On behalf of" placeholder="Optional" value={behalf} onChange={setBehalf} />
            ) : (
              <Field label="Your name" placeholder="dashboard" value={name} onChange={(value) => actor.set(value)} />
            )}
          </div>
        </fieldset>
        <div class="outcome">
          <section class="preview" aria-label="Preview" aria-live="polite">
            <h3>Preview</h3>
            {!change &&
              (mistakes[0] ? <Notice tone="warning">{mistakes[0]}</Notice> : <p class="muted">{props.hint}</p>)}
            {preview.loading && <Loading />}
            {idle && <Notice tone="info">Nothing would change: {explain(idle)}</Notice>}
            {preview.data !== undefined &&
              !idle &&
              (props.preview ? props.preview(preview.data) : <Effects answer={preview.data as ChangeResponse} />)}
            <Notes notes={notesOf(preview.data)} />
            {preview.error && (
              <Notice tone="danger">
                {reword(labelled(preview.error, form.current))}{" "}
                {(preview.error.problem?.status ?? 500) >= 500 && (
                  <button type="button" class="small" onClick={preview.retry}>
                    Try again
                  </button>
                )}
              </Notice>
            )}
          </section>
          {change && (
            <Copyable
              label="Equivalent command"
              text={commandLine({ ...change.cli, flags: { ...change.cli.flags, why } })}
            />
          )}
          {recheck === "differs" && (
            <Notice tone="warning">Nothing was changed: the preview was out of date. Look at the new one.</Notice>
          )}
          {refusal && (
            <Notice tone="danger">
              {words(refused)}: {labelled(refusal, form.current)}
            </Notice>
          )}
          {unknown && (
            <Notice tone="warning">
              <strong>The outcome is unknown.</strong> The change may have been made. Retrying is safe: it takes effect
              at most once.
            </Notice>
          )}
          <footer>
            <button type="button" onClick={closeDialog} disabled={busy}>
              {unknown ? "Close" : "Cancel"}
            </button>
            <button type="submit" class={props.destructive ? "destructive" : "primary"} disabled={!ready}>
              {busy ? "Sending…" : unknown ? "Retry" : props.confirm}
            </button>
          </footer>
        </div>
      </form>
    </Dialog>
  );
}
