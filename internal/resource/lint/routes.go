package lint

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

var (
	noTarget = define("no-target",
		"The route has nothing that responds, so its requests get 501.",
		"Set `service`, or list a module that exports `requestHandler`.")
	pathSyntax = define("path-syntax",
		"A path is valid, but does not match what it appears to, often because it has the syntax of another router. "+
			"Requests then go to a less specific route, without the guards of this one.",
		"Write `{id}` for a segment, `*` for the rest of a path, and each path as its own item of `paths`.")
	unknownMethod = define("unknown-method",
		"A method looks misspelled, so the route does not get the requests that it was meant for.",
		"List each method by its name, or write `*` for all.")
	missingParameter = define("missing-parameter",
		"A placeholder such as `{path.id}` is empty on paths without that parameter. A condition then does not match, "+
			"and a limit counts all clients together.",
		"Give all paths the parameter, or move the step to the routes that have it.")
	shadowedParameter = define("shadowed-parameter",
		"`{path.dir}` and `{path.file}` are Caddy's own placeholders, so they do not read a parameter of that name.",
		"Rename the parameter.")
)

// RouteFindings returns the findings about a route by itself: its paths, methods and rewrite, and the parameters that
// its conditions and steps use. readsOf returns what a condition reads.
func RouteFindings(r *resource.Route, readsOf func(condition string) policyinfo.Reads) Findings {
	var findings Findings
	findings.addIf(!r.HasUpstream() && len(r.Modules) == 0 && r.Use == nil, noTarget, "service",
		"it has neither a service nor modules, so its requests get 501")

	for i, path := range r.Paths {
		problem := pathProblem(path)
		findings.addIf(problem != "", pathSyntax, itemPath("paths", i), "path %s %s", path, problem)
	}
	for i, method := range r.Methods {
		intended := intendedMethod(method)
		findings.addIf(intended != "", unknownMethod, itemPath("methods", i),
			"%s is not a standard method; did you mean %s?", method, intended)
	}

	findings.checkRewrite(r)
	findings.checkRouteParameters(r, readsOf)
	return findings.AttributedTo(r.Key())
}

// checkRouteParameters calls [Findings.checkParameters] for the condition of a route, and for the conditions and
// options of its steps.
func (fs *Findings) checkRouteParameters(r *resource.Route, readsOf func(condition string) policyinfo.Reads) {
	fs.checkParameters(r, readsOf(r.When), "when", "when", "")
	for stepField, step := range resource.ListedSteps(r) {
		fs.checkParameters(r, readsOf(step.When), stepField+".when", stepField, " in when")

		policyField := stepField + "." + step.Policy
		if step.Policy == "redirect" {
			fs.checkRedirect(r, step, policyField)
		}

		optionReads := policyinfo.TraitsOf(step.Policy, step.Options).PlaceholderReads
		if step.Policy == "rate-limit" {
			fs.checkParameters(r, optionReads, policyField+".by", policyField, " in by")
		} else if step.Policy != "" {
			fs.checkParameters(r, optionReads, policyField, policyField, "")
		}
	}
}

// checkParameters warns about the placeholders in a field that will not have the value of a route's parameter. The
// message names the field with subject and where, such as "use[0]" and " in when".
func (fs *Findings) checkParameters(r *resource.Route, reads policyinfo.Reads, field, subject, where string) {
	for _, name := range reads.Params {
		pathWithoutParam := r.FirstPathWithoutParam(name)
		fs.addIf(pathWithoutParam != "", missingParameter, field,
			"%s ignores {path.%s}%s, because path %s has no parameter {%[2]s}", subject, name, where, pathWithoutParam)
	}

	for _, name := range []string{"dir", "file"} {
		shadowed := slices.Contains(reads.Placeholders, policyinfo.PathPrefix+name) &&
			r.FirstPathWithoutParam(name) == ""
		fs.addIf(shadowed, shadowedParameter, field,
			"%s gets Caddy's {%s} for {path.%[2]s}%s, not the parameter: rename the parameter", subject, name, where)
	}
}

// intendedMethod returns what an unusual method probably stands for, or "".
func intendedMethod(method string) string {
	switch {
	case method == "*", slices.Contains(resource.Methods, method), slices.Contains(otherMethods, method):
		return ""
	case method == "ANY", method == "ALL":
		return "*"
	case strings.Contains(method, "|"):
		return "[" + strings.ReplaceAll(method, "|", ", ") + "]"
	}
	return resource.ClosestMatch(method, resource.Methods)
}

// otherMethods are real methods that could be mistaken for misspellings of the usual ones: registered methods, and
// those of caches.
var otherMethods = []string{
	"ACL", "BAN", "BASELINE-CONTROL", "BIND", "CHECKIN", "CHECKOUT", "COPY", "LABEL", "LINK", "LOCK", "MERGE",
	"MKACTIVITY", "MKCALENDAR", "MKCOL", "MKREDIRECTREF", "MKWORKSPACE", "MOVE", "NOTIFY", "ORDERPATCH", "PRI",
	"PROPFIND", "PROPPATCH", "PURGE", "QUERY", "REBIND", "REPORT", "SEARCH", "SUBSCRIBE", "UNBIND", "UNCHECKOUT",
	"UNLINK", "UNLOCK", "UNSUBSCRIBE", "UPDATE", "UPDATEREDIRECTREF", "VERSION-CONTROL",
}

// joinedPaths matches the separator and the start of a second path, in a string that was meant as a list.
var joinedPaths = regexp.MustCompile(`[,;\s]/`)

// These match the syntax of other routers, which is valid here but means something else.
var (
	foreignModifier  = regexp.MustCompile(`\{(\*+[\w-]*|[\w-]+(\+|\?|\*|=\*\*|\.\.\.|:\.[*+]))\}$`)
	foreignType      = regexp.MustCompile(`\{[\w-]+:(int|long|float|str|string|uuid|guid|alpha|path)\}`)
	foreignParameter = regexp.MustCompile(`^(?::(.+)|<(?:\w+:)?(\w+)>|\[(\w+)\])$`)
	foreignRegexp    = regexp.MustCompile(`/\.[*+]$|\(\.\+\)|\][*+]|\\[dw.]|\(\w+\||\[\.\.\.|\$$`)
)

// pathProblem says why a path pattern does not match what it appears to, in words that follow the pattern in a
// sentence. It returns "" if the pattern is fine.
func pathProblem(pattern string) string {
	withoutParams := blankParams(pattern) // so that their regular expressions are not mistaken for a foreign syntax
	switch {
	case strings.ContainsAny(withoutParams, "?#"):
		return "matches no URL with that query or fragment, because only the path is compared"
	case joinedPaths.MatchString(withoutParams):
		return "is a single pattern, not several; make each path an element of the list"
	case urlpath.HasDotSegments(withoutParams):
		return "matches nothing, because . and .. are resolved before matching"
	case foreignModifier.MatchString(pattern):
		return "matches exactly one segment in place of " + foreignModifier.FindString(pattern) +
			"; the rest of a path is written *"
	case foreignType.MatchString(pattern):
		return "matches only the literal " + foreignType.FindStringSubmatch(pattern)[1] +
			", because a regular expression follows the colon, as in {id:[0-9]+}"
	case foreignRegexp.MatchString(withoutParams):
		return "is not read as a regular expression; the rest of a path is written *, and a segment {id} or {id:[0-9]+}"
	}

	for segment := range strings.SplitSeq(withoutParams, "/") {
		// Each syntax has its own group for the name, and the other groups are empty.
		if m := foreignParameter.FindStringSubmatch(segment); m != nil {
			return fmt.Sprintf(
				"matches only the literal %s; a parameter is written {%s}", segment, strings.Join(m[1:], ""),
			)
		}
	}
	return ""
}

// blankParams replaces each parameter of a path pattern with {}.
func blankParams(pattern string) string {
	var b strings.Builder
	for rest := pattern; rest != ""; {
		end := strings.IndexByte(rest, '{')
		if end < 0 {
			end = len(rest)
		}
		b.WriteString(rest[:end])
		rest = rest[end:]
		if rest != "" {
			b.WriteString("{}")
			rest = rest[resource.LeadingParamLen(rest):]
		}
	}
	return b.String()
}
