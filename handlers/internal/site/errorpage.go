package site

import (
	"encoding/json"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/rewrite"
	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// pathSource says who has chosen the path of a request in handle_errors.
type pathSource int

const (
	byClient   pathSource = iota // it is the client's path, or is made from it
	byTryFiles                   // try_files has found a file that the site names
	bySite                       // a rewrite has replaced it with a path that the site names
)

// pathSourceVar is the request variable that holds the pathSource.
const pathSourceVar = "dgate.error_path"

// foundFile is the target of the rewrite that try_files and php_fastcgi consist of.
const foundFile = "{http.matchers.file.relative}"

// KeepToErrorPages makes the error routes of a server serve only error pages to the requests for which isRefused is
// true. Those requests skip each proxy and file server, unless a rewrite has replaced their path with one of the
// site's. If nothing else responds, Caddy sends the status of the error.
func KeepToErrorPages(server *caddyhttp.Server, isRefused func(*http.Request) bool) {
	for _, slot := range ErrorSlots(server) {
		if h, ok := slot.Handler.(*rewrite.Rewrite); ok {
			slot.Wrap(notePathSource(h, slot.route.MatcherSets, isRefused))
			continue
		}

		needed := pathSourceNeededBy(slot.Handler)
		if needed == byClient {
			continue
		}
		slot.Wrap(func(w http.ResponseWriter, r *http.Request, handler, next caddyhttp.Handler) error {
			source, _ := caddyhttp.GetVar(r.Context(), pathSourceVar).(pathSource)
			if source < needed && isRefused(r) {
				return next.ServeHTTP(w, r)
			}
			return handler.ServeHTTP(w, r)
		})
	}
}

// pathSourceNeededBy returns the least source with which a handler serves an error page, and not what the client has
// asked for.
func pathSourceNeededBy(handler caddyhttp.MiddlewareHandler) pathSource {
	if proxy, ok := handler.(*reverseproxy.Handler); ok {
		if proxy.Rewrite != nil && isSitePath(targetPath(proxy.Rewrite)) {
			return byClient
		}
		// try_files is not enough: php_fastcgi finds index.php that way, which then routes by the original path.
		return bySite
	}

	switch caddy.GetModuleName(handler) {
	case "file_server", "dgate_cache":
		return byTryFiles
	case "php": // of FrankenPHP
		return bySite
	default:
		return byClient
	}
}

// notePathSource returns a wrapper for a rewrite with these matchers, which records who chooses the new path.
func notePathSource(h *rewrite.Rewrite, matchers caddyhttp.MatcherSets, isRefused func(*http.Request) bool) Wrapper {
	target := targetPath(h)
	siteFiles := siteFilesOf(matchers)

	return func(w http.ResponseWriter, r *http.Request, handler, _ caddyhttp.Handler) error {
		if !isRefused(r) {
			return handler.ServeHTTP(w, r)
		}

		ctx := r.Context()
		source, _ := caddyhttp.GetVar(ctx, pathSourceVar).(pathSource)
		switch {
		case isSitePath(target):
			source = bySite
		case strings.Contains(target, "{http.request.orig_uri"):
			source = byClient
		case target == foundFile && source == byClient && hasFoundOneOf(siteFiles, r):
			source = byTryFiles
		default: // the new path is made from the present one, and so has the same source
		}

		caddyhttp.SetVar(ctx, pathSourceVar, source)
		return handler.ServeHTTP(w, r)
	}
}

// targetPath returns the path that a rewrite sets, with its placeholders, or "" if it only edits the path.
func targetPath(h *rewrite.Rewrite) string {
	target, _, _ := strings.Cut(h.URI, "?")
	return target
}

// isSitePath reports whether a path with placeholders is independent of the path that the client has asked for.
func isSitePath(template string) bool {
	return template != "" && !slices.ContainsFunc(policyinfo.Placeholder.FindAllString(template, -1), mayHoldPath)
}

// mayHoldPath reports whether a client can put a path into a placeholder, which is given with its braces.
func mayHoldPath(placeholder string) bool {
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(placeholder, prefix) }
	if slices.ContainsFunc([]string{"{http.request.host", "{http.request.scheme", "{http.request.port"}, hasPrefix) {
		return false
	}
	return slices.ContainsFunc([]string{"{http.request.", "{http.regexp.", "{http.matchers."}, hasPrefix)
}

// siteFilesOf returns the files that file matchers try, without those whose names are made from the request.
func siteFilesOf(matchers caddyhttp.MatcherSets) []string {
	var files []string
	for _, matcher := range slices.Concat(matchers...) {
		if caddy.GetModuleName(matcher) != "file" { // its package is not imported, because it links a template engine
			continue
		}

		options, _ := json.Marshal(matcher) // it came from JSON
		for _, file := range gjson.GetBytes(options, "try_files").Array() {
			if isSitePath(file.Str) {
				files = append(files, file.Str)
			}
		}
	}
	return files
}

// hasFoundOneOf reports whether the last file matcher has found one of files, which may have placeholders.
func hasFoundOneOf(files []string, r *http.Request) bool {
	repl := r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer)
	found := path.Join("/", repl.ReplaceAll(foundFile, ""))
	return slices.ContainsFunc(files, func(file string) bool {
		return path.Join("/", repl.ReplaceAll(file, "")) == found
	})
}
