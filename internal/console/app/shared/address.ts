import { href } from "./dom.ts";
import { replaceAddress } from "./view.ts";

/** Splits the current address, such as `#/route?filter=shop`. */
function current(): { path: string; parameters: URLSearchParams } {
  const [path = "", query] = location.hash.split("?");
  return { path, parameters: new URLSearchParams(query) };
}

function record(path: string, parameters: URLSearchParams) {
  replaceAddress(parameters.size ? `${path}?${parameters}` : path);
}

/** A setting of the current view from its address, or an empty string. */
export function parameter(name: string): string {
  return current().parameters.get(name) ?? "";
}

/** Records a setting in the address, so that Back, a reload and a link keep it. An empty one is left out. */
export function setParameter(name: string, value: string) {
  const { path, parameters } = current();
  if (value) parameters.set(name, value);
  else parameters.delete(name);
  record(path, parameters);
}

/** Like `setParameter`, for the settings that a view has in its path. */
export function setPath(...path: string[]) {
  record(href(...path).replace(/\/+$/, ""), current().parameters);
}
