type URLPatternComponent = "protocol" | "username" | "password" | "hostname" | "port" | "pathname" | "search" | "hash";
/** A pattern or URL by its components. In a pattern, a missing component matches anything. */
interface URLPatternInit extends Partial<Record<URLPatternComponent, string>> { baseURL?: string }
type URLPatternInput = string | URLPatternInit;
interface URLPatternOptions { ignoreCase?: boolean }
interface URLPatternComponentResult { input: string; groups: Record<string, string | undefined> }
interface URLPatternResult extends Record<URLPatternComponent, URLPatternComponentResult> { inputs: URLPatternInput[] }
/** Matches URLs of up to 16 KiB. Regular expressions have no lookaround and no backreferences. */
interface URLPattern extends Readonly<Record<URLPatternComponent, string>> {
	readonly hasRegExpGroups: boolean;
	test(input?: URLPatternInput, baseURL?: string): boolean;
	exec(input?: URLPatternInput, baseURL?: string): URLPatternResult | null;
}
declare var URLPattern: {
	prototype: URLPattern;
	new (input: string, baseURL: string, options?: URLPatternOptions): URLPattern;
	new (input?: URLPatternInput, options?: URLPatternOptions): URLPattern;
};
