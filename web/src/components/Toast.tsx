import { Store, useStore } from "../lib/store";

const text = new Store("");
let timer: number | undefined;

export function toast(message: string): void {
  text.set(message);
  clearTimeout(timer);
  timer = window.setTimeout(() => text.set(""), 5000);
}

export function Toast() {
  return (
    <div class="toast" role="status">
      {useStore(text)}
    </div>
  );
}
