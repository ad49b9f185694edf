import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { Change } from "../api/http";
import { closeDialog, Dialog } from "../components/Dialog";
import { Field } from "../components/Fields";
import { Loading, Notice } from "../components/States";
import { toast } from "../components/Toast";
import { preference, useStore } from "../lib/store";
import { usePreview } from "./usePreview";
import { useSend } from "./useSend";

const actor = preference("actor");

interface Props<T> {
  title: string;
  confirm: string;
  done: string;
  /** Absent while the form is incomplete; `hint` then says what is missing. */
  change?: Change;
  hint?: string;
  preview: (answer: T) => ComponentChildren;
  /** Reads the quota again after somebody else has changed it. */
  onStale?: () => void;
  /** The reason, if the form has its own field for it. */
  reason?: string;
  destructive?: boolean;
  children?: ComponentChildren;
}

/** Every change goes through here: a form, its dry run, and a confirmation that is safe to retry. */
export function ChangeDialog<T>(props: Props<T>) {
  const { change, onStale } = props;
  const [reason, setReason] = useState("");
  const name = useStore(actor);
  const preview = usePreview<T>(change);
  const { sending, submit } = useSend(() => {
    closeDialog();
    toast(props.done);
  });

  const refusal =
    sending.state === "refused" && JSON.stringify(sending.change) === JSON.stringify(change)
      ? sending.error
      : undefined;
  const error = refusal ?? preview.error;
  const stale = error?.problem?.status === 412;
  useEffect(() => {
    if (stale) onStale?.();
  }, [stale, error]);

  const unknown = sending.state === "unknown";
  const ready =
    change !== undefined && (unknown || (preview.data !== undefined && !stale && sending.state !== "sending"));
  const onSubmit = (event: Event) => {
    event.preventDefault();
    if (ready) void submit(change, { actor: name.trim() || "dashboard", reason: (props.reason ?? reason).trim() });
  };

  return (
    <Dialog title={props.title} onClose={closeDialog}>
      <form onSubmit={onSubmit}>
        <fieldset disabled={unknown || sending.state === "sending"}>
          {props.children}
          <div class="fields">
            {props.reason === undefined && (
              <Field label="Reason" placeholder="Optional" value={reason} onChange={setReason} />
            )}
            <Field label="Your name" placeholder="dashboard" value={name} onChange={(value) => actor.set(value)} />
          </div>
        </fieldset>
        <section class="preview" aria-label="Preview" aria-live="polite">
          <h3>Preview</h3>
          {!change && <p class="muted">{props.hint}</p>}
          {preview.loading && <Loading />}
          {preview.data !== undefined && props.preview(preview.data)}
          {preview.error && (
            <Notice tone="danger">
              {preview.error.message}{" "}
              {(preview.error.problem?.status ?? 500) >= 500 && (
                <button type="button" class="small" onClick={preview.retry}>
                  Try again
                </button>
              )}
            </Notice>
          )}
        </section>
        {refusal && <Notice tone="danger">Nothing was changed: {refusal.message}</Notice>}
        {unknown && (
          <Notice tone="warning">
            <strong>The outcome is unknown.</strong> The change may have been made. Retrying is safe: it takes effect at
            most once.
          </Notice>
        )}
        <footer>
          <button type="button" onClick={closeDialog}>
            {unknown ? "Close" : "Cancel"}
          </button>
          <button type="submit" class={props.destructive ? "destructive" : "primary"} disabled={!ready}>
            {unknown ? "Retry" : props.confirm}
          </button>
        </footer>
      </form>
    </Dialog>
  );
}
