import { useLayoutEffect, useState } from "preact/hooks";

export class Emitter<T = void> {
  private readonly listeners = new Set<(value: T) => void>();

  /** Returns the function that unsubscribes. */
  subscribe(listener: (value: T) => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  emit(value: T): void {
    for (const listener of [...this.listeners]) listener(value);
  }
}

export class Store<T> extends Emitter<T> {
  constructor(public value: T) {
    super();
  }

  set(value: T): void {
    if (value === this.value) return;
    this.value = value;
    this.emit(value);
  }
}

export function useStore<T>(store: Store<T>): T {
  const [, rerender] = useState(store.value);
  useLayoutEffect(() => {
    rerender(store.value);
    return store.subscribe(rerender);
  }, [store]);
  return store.value;
}

/** A preference that survives a reload, where the browser allows storage. */
export const preference = (name: string) => stored(() => localStorage, name);

/** A value that survives a reload, and ends with the tab. */
export const tabValue = (name: string) => stored(() => sessionStorage, name);

function stored(storage: () => Storage, name: string): Store<string> {
  const key = `quorate.${name}`;
  const store = new Store(tolerate(() => storage().getItem(key)) ?? "");
  store.subscribe((value) => tolerate(() => (value ? storage().setItem(key, value) : storage().removeItem(key))));
  return store;
}

function tolerate<T>(action: () => T): T | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}
