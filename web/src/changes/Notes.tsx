import type { ComponentChildren } from "preact";
import { closeDialog, Dialog } from "../components/Dialog";
import { Notice } from "../components/States";
import { withLocalTimes } from "../lib/format";

/** The side effects that the answer to a change or a dry run names. */
export const notesOf = (answer: unknown) =>
  (answer as { notes?: string[] } | undefined)?.notes?.map((note) => withLocalTimes(note)) ?? [];

export function Notes({ notes }: { notes: string[] }) {
  return (
    <>
      {notes.map((note) => (
        <Notice key={note} tone="warning">
          {note}
        </Notice>
      ))}
    </>
  );
}

export function ResultDialog({ title, children }: { title: string; children: ComponentChildren }) {
  return (
    <Dialog title={title} onClose={closeDialog}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          closeDialog();
        }}
      >
        {children}
        <footer>
          <button type="submit" class="primary">
            Close
          </button>
        </footer>
      </form>
    </Dialog>
  );
}
