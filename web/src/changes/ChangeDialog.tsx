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
import { words } from "../lib/format";
import { commandLine } from "../lib/shell";
import { preference, useStore } from "../lib/store";
import { Effects } from "./Effects";
import { labelled } from "./labelled";
import { Notes, notesOf, ResultDialog } from "./Notes";
import { usePreview } from "./usePreview";
import { useSend } from "./useSend";

const actor = preference("actor");

interface Props<T> {
  title: string;
  confirm: string;
  done: string | ((answer: T) => string);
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
  // Following a link closes the dialog, and the outcome must still be told.
  const { sending, unresolved, submit } = useSend((outcome) => {
    if (outcome.state === "done") {
      if (props.result) return openDialog(props.result(outcome.answer as T));
      const done = typeof props.done === "string" ? props.done : props.done(outcome.answer as T);
      if (props.next && open.current) replaceUrl(props.next);
      // A toast is gone too soon for a side effect that the preview did not show.
      const notes = notesOf(outcome.answer).filter((note) => !notesOf(preview.data).includes(note));
      if (open.current && notes.length > 0)
        return openDialog(
          <ResultDialog title={done}>
            <Notes notes={notes} />
          </ResultDialog>,
        );
      if (open.current) closeDialog();
      toast([done, ...notes].join(" "));
    } else if (open.current) return;
    else if (outcome.state === "refused") toast(`${props.title}: ${refused}. ${outcome.error.message}`);
    else toast(`${props.title}: the outcome is unknown. See the events before you try again.`);
  });
  const change = unresolved ?? props.change;
  const preview = usePreview<T>(change);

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
          {props.children}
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
            {!change && <p class="muted">{props.hint}</p>}
            {preview.loading && <Loading />}
            {preview.data !== undefined &&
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
