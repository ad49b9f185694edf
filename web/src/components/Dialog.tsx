import type { ComponentChildren, VNode } from "preact";
import { useContext, useLayoutEffect, useRef } from "preact/hooks";
import { Store, useStore } from "../lib/store";
import { Outdated } from "./States";

// Dialogs live outside the pages, so that a row that disappears in a refresh does not take its dialog along.
const current = new Store<VNode | null>(null);
export const openDialog = (dialog: VNode) => current.set(dialog);
export const closeDialog = () => current.set(null);
export const OpenDialog = () => useStore(current);

export function Dialog({
  title,
  onClose,
  busy,
  children,
}: {
  title: string;
  onClose: () => void;
  /** Escape does not close it meanwhile. */
  busy?: boolean;
  children: ComponentChildren;
}) {
  const element = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const dialog = element.current;
    dialog?.showModal();
    // Closing, unlike removing, gives the focus back.
    return () => dialog?.close();
  }, []);
  return (
    <dialog
      ref={element}
      aria-label={title}
      onCancel={(event) => (busy && event.cancelable ? event.preventDefault() : onClose())}
    >
      <h2>{title}</h2>
      {children}
    </dialog>
  );
}

export function DialogButton(props: {
  dialog: VNode;
  primary?: boolean;
  large?: boolean;
  label?: string;
  children: string;
}) {
  const { dialog, primary, large, label, children } = props;
  // A dialog keeps the version that it opens with. Unlike `disabled`, `aria-disabled` lets the focus return here.
  const outdated = useContext(Outdated);
  return (
    <button
      type="button"
      class={primary ? "primary" : large ? undefined : "small"}
      aria-label={label}
      aria-disabled={outdated}
      onClick={outdated ? undefined : () => openDialog(dialog)}
    >
      {children}
    </button>
  );
}
