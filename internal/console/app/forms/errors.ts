import type { FieldError } from "../shared/api.ts";
import { title } from "../shared/registry.ts";

/** The path of a part of a form, such as `use[0].cors.origins[1]`. */
export function placeOf(element: Element): string {
  const outer = element.parentElement?.closest("[data-at]");
  return (outer ? placeOf(outer) + "." : "") + element.getAttribute("data-at");
}

/** Finds the input that an error of the API is about, and words the error for that input. */
export function locate(form: Element, reported: FieldError): { place: Element; text: string } | undefined {
  const places = [...form.querySelectorAll("[data-at]")].map((element) => ({ element, at: placeOf(element) }));

  const error = narrow(places, { ...reported, field: dotted(reported.field) });
  const place = findPlace(places, error.field)?.element;
  if (!place) return undefined;

  // An error of a list or a step often begins with the rejected value, which identifies the input.
  const text = detail(error.problem);
  const inputWithValue = [...(place.closest(".field, .policies > li")?.querySelectorAll("input") ?? [])].find(
    (input) => input.value && text?.startsWith(`${JSON.stringify(input.value.trim())} `),
  );

  if (inputWithValue) return { place: inputWithValue, text: text! };
  return { place, text: sentence(error, place) };
}

interface Place {
  element: Element;
  at: string;
}

/** Rewrites `a["b"]` as `a.b`, which is how the form spells paths. */
const dotted = (path: string) => path.replaceAll(/\["([^"]*)"\]/g, ".$1");

/** What follows the colon in a problem such as "is invalid: limit is required". */
const detail = (problem: string) => /^(?:is invalid)?: ([^]*)/.exec(problem)?.[1];

/**
 * Narrows an error of a policy to the option that its text begins with. It tries each word boundary, because a name in
 * a map can have spaces.
 */
function narrow(places: Place[], error: FieldError): FieldError {
  const text = detail(error.problem) ?? "";
  for (const { index } of text.matchAll(/[\s:,]/g)) {
    const field = `${error.field}.${dotted(text.slice(0, index))}`;
    if (findPlace(places, field)?.at.startsWith(`${error.field}.`))
      return narrow(places, { field, problem: text.slice(index).trimStart() });
  }

  return error;
}

/** The smallest part of the form that contains a path. */
function findPlace(places: Place[], path: string): Place | undefined {
  let best: Place | undefined;
  for (const place of places) {
    const { element, at } = place;
    if (at === `${path}[0]` && element.matches("input")) return place; // the first input of a list stands for all
    const containsPath = path.startsWith(at) && /^$|^[.[]/.test(path.slice(at.length));
    if (containsPath && at.length > (best?.at.length ?? 0)) best = place;
  }

  return best;
}

function sentence(error: FieldError, place: Element): string {
  if (error.value && error.problem.endsWith(`not found: ${error.value}`)) return title(error.problem);
  if (error.field === "use" && !error.value) return stepsSentence(error.problem);

  const problem = error.problem
    .replace(/^: "" /, "")
    .replace("a number of nanoseconds or a duration", "a duration with a unit,"); // a form sends strings
  return subject(error, place) + (/^[:,]/.test(problem) ? "" : " ") + problem;
}

/** Words an error about the steps as a whole. It has its own subject, and advice that is meant for resource files. */
function stepsSentence(problem: string): string {
  return `Policies: ${problem}.`.replace(
    /^.* to this route, because it has no guard: add .*?public: true/,
    "This namespace denies requests by default. Add a guard such as key-auth, or select Public",
  );
}

/** What an error is about: the rejected value, a part of a field's JSON, or the field as its label calls it. */
function subject({ field, value }: FieldError, place: Element): string {
  if (value) return /^".*"$/.test(value) ? value : JSON.stringify(value);
  const inside = (place.getAttribute("data-subject") ?? "") + field.slice(placeOf(place).length);
  return inside.replace(/^\./, "") || (place.closest(".field")?.querySelector(".name")?.textContent ?? field);
}
