const storageKey = "dgate-namespace";

/** The namespace that the switcher limits all pages to, or "" for all that the user may read. */
export function scope(): string {
  return sessionStorage.getItem(storageKey) ?? "";
}

/** Reports whether a namespace is shown. */
export function inScope(namespace: unknown): boolean {
  return !scope() || namespace === scope();
}

export function setScope(namespace: string) {
  sessionStorage.setItem(storageKey, namespace);
}
