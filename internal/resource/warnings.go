package resource

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/urlpath"
)

// Warnings tells what is valid in a route, but probably not meant. Each one is a sentence.
func (r *Route) Warnings() []string {
	var warnings []string
	if r.Service == "" && len(r.Modules) == 0 && r.Use == nil {
		warnings = append(warnings, "it has neither a service nor modules, so its requests get 501")
	}
	for _, path := range r.Paths {
		if warning := pathWarning(path); warning != "" {
			warnings = append(warnings, fmt.Sprintf("path %s %s", path, warning))
		}
	}
	for _, m := range r.Methods {
		if m == "*" || slices.Contains(Methods, m) || slices.Contains(otherMethods, m) {
			continue
		}
		near := Nearest(m, Methods)
		if m == "ANY" || m == "ALL" {
			near = "*"
		} else if strings.Contains(m, "|") {
			near = "[" + strings.ReplaceAll(m, "|", ", ") + "]"
		}
		if near != "" {
			warnings = append(warnings, fmt.Sprintf("%s is not a standard method; did you mean %s?", m, near))
		}
	}
	if found := foreignReference.FindString(r.Rewrite); found != "" {
		warnings = append(warnings, fmt.Sprintf(
			"rewrite sends %s literally; a parameter is written {name}, and the wildcard {*}", found,
		))
	}
	return append(warnings, r.paramWarnings()...)
}

// pathParam matches a placeholder for a parameter, and Caddy's own {path.dir} and {path.file}.
var pathParam = regexp.MustCompile(`\{(?:path|http\.request\.uri\.path)\.([A-Za-z_][\w-]*)\}`)

// PathParams returns the names of the route parameters that the placeholders in a string read, such as id in {path.id}.
func PathParams(text string) (names []string) {
	for _, found := range pathParam.FindAllStringSubmatch(text, -1) {
		if !caddyPathPart(found[1]) {
			names = append(names, found[1])
		}
	}
	return names
}

func caddyPathPart(name string) bool { return name == "dir" || name == "file" }

// paramWarnings reports the placeholders for parameters that will not have a parameter's value.
func (r *Route) paramWarnings() (warnings []string) {
	check := func(field, where, text string) {
		for _, found := range pathParam.FindAllStringSubmatch(text, -1) {
			switch name, path := found[1], r.pathWithout(found[1]); {
			case caddyPathPart(name) && path == "":
				warnings = append(warnings, fmt.Sprintf(
					"%s gets Caddy's {%s} for {path.%[2]s}%s, not the parameter: rename the parameter", field, name,
					where,
				))
			case !caddyPathPart(name) && path != "":
				warnings = append(warnings, fmt.Sprintf(
					"%s ignores {path.%s}%s, because path %s has no parameter {%[2]s}", field, name, where, path,
				))
			}
		}
	}
	check("when", "", r.When)
	if !bytes.Contains(r.Use, []byte("path.")) {
		return unique(warnings)
	}
	for i, step := range r.Steps() {
		field := index("use", i)
		check(field, " in when", step.When)
		var options struct{ By string }
		if step.Policy == "rate-limit" && json.Unmarshal(step.Options, &options) == nil {
			check(field+".rate-limit", " in by", options.By)
		} else if step.Policy != "" {
			check(field+"."+step.Policy, "", string(step.Options))
		}
	}
	return unique(warnings)
}

// otherMethods are known, but look like others that are misspelled: registered ones and those of caches.
//
//nolint:gochecknoglobals // it never changes
var otherMethods = strings.Fields(`ACL BAN BASELINE-CONTROL BIND CHECKIN CHECKOUT COPY LABEL LINK LOCK MERGE
	MKACTIVITY MKCALENDAR MKCOL MKREDIRECTREF MKWORKSPACE MOVE NOTIFY ORDERPATCH PRI PROPFIND PROPPATCH PURGE QUERY
	REBIND REPORT SEARCH SUBSCRIBE UNBIND UNCHECKOUT UNLINK UNLOCK UNSUBSCRIBE UPDATE UPDATEREDIRECTREF VERSION-CONTROL`)

// These match the separator and the start of a second entry, in a string that was meant as a list.
var (
	joinedPaths = regexp.MustCompile(`[,;\s]/`)
	joinedURLs  = regexp.MustCompile(`(?i)[,;\s](https?|h2c|wss?)://`)
)

// These match the syntax of other routers, which is valid here but means something else.
var (
	foreignModifier  = regexp.MustCompile(`\{(\*+[\w-]*|[\w-]+(\+|\?|\*|=\*\*|\.\.\.|:\.[*+]))\}$`)
	foreignType      = regexp.MustCompile(`\{[\w-]+:(int|long|float|str|string|uuid|guid|alpha|path)\}`)
	foreignParameter = regexp.MustCompile(`^(?::(.+)|<(?:\w+:)?(\w+)>|\[(\w+)\])$`)
	foreignRegexp    = regexp.MustCompile(`/\.[*+]$|\(\.\+\)|\][*+]|\\[dw.]|\(\w+\||\[\.\.\.|\$$`)
	patternInURL     = regexp.MustCompile(`^[^?]*(\{[\w+-]+\}|/:[a-z]|/\*$)`)
	foreignReference = regexp.MustCompile(`\$\d|\$\{\w+\}|/:\w+`)
)

// Warnings reports what is valid in a service, but probably not intended.
func (s *Service) Warnings() (warnings []string) {
	for i, url := range s.URLs {
		if patternInURL.MatchString(url) {
			warnings = append(
				warnings,
				index("urls", i)+
					" has a parameter or wildcard, which is sent literally; use the route's rewrite to change the path",
			)
		}
		if joinedURLs.MatchString(url) { // not quoted, because its query may hold a credential
			warnings = append(
				warnings, index("urls", i)+" is a single URL, not several; make each URL an element of the list",
			)
		}
	}
	return append(warnings, s.proxyWarnings()...)
}

// proxyWarnings reports options of `proxy` that do not have their effect.
func (s *Service) proxyWarnings() (warnings []string) {
	type selection struct {
		Weights  []int
		Fallback *selection
	}
	var proxy struct {
		Balancing struct {
			Policy selection `json:"selection_policy"`
		} `json:"load_balancing"`
		Checks struct {
			Passive struct {
				Duration Duration `json:"fail_duration"`
				Latency  Duration `json:"unhealthy_latency"`
				Statuses []int    `json:"unhealthy_status"`
				MaxFails int      `json:"max_fails"`
			}
		} `json:"health_checks"`
	}
	if json.Unmarshal(s.Proxy, &proxy) != nil {
		return nil
	}
	for p := proxy.Balancing.Policy.Fallback; p != nil; p = p.Fallback {
		if p.Weights != nil && (len(p.Weights) != len(s.URLs) || s.Discovery != "") {
			warnings = append(
				warnings,
				"the weights of the fallback policy do not match the upstreams; list one for each URL, and do not use discovery",
			)
		}
	}
	if p := proxy.Checks.Passive; p.Duration == 0 && (p.Latency > 0 || len(p.Statuses) > 0 || p.MaxFails > 0) {
		warnings = append(warnings, "proxy.health_checks.passive counts no failures; set fail_duration")
	}
	return warnings
}

// pathWarning completes a sentence that begins with a pattern, or is empty.
func pathWarning(pattern string) string {
	var b strings.Builder // what is not a parameter
	for rest := pattern; rest != ""; {
		end := strings.IndexByte(rest, '{')
		if end < 0 {
			end = len(rest)
		}
		b.WriteString(rest[:end])
		if rest = rest[end:]; rest != "" {
			b.WriteString("{}")
			rest = rest[VariableLen(rest):]
		}
	}
	fixed := b.String()
	switch {
	case strings.ContainsAny(fixed, "?#"):
		return "matches no URL with that query or fragment, because only the path is compared"
	case joinedPaths.MatchString(fixed):
		return "is a single pattern, not several; make each path an element of the list"
	case urlpath.HasDots(fixed):
		return "matches nothing, because . and .. are resolved before matching"
	case foreignModifier.MatchString(pattern):
		return "matches exactly one segment in place of " + foreignModifier.FindString(pattern) +
			"; the rest of a path is written *"
	case foreignType.MatchString(pattern):
		return "matches only the literal " + foreignType.FindStringSubmatch(pattern)[1] +
			", because a regular expression follows the colon, as in {id:[0-9]+}"
	case foreignRegexp.MatchString(fixed):
		return "is not read as a regular expression; the rest of a path is written *, and a segment {id} or {id:[0-9]+}"
	}
	for segment := range strings.SplitSeq(fixed, "/") {
		if m := foreignParameter.FindStringSubmatch(segment); m != nil {
			return fmt.Sprintf(
				"matches only the literal %s; a parameter is written {%s}", segment, strings.Join(m[1:], ""),
			)
		}
	}
	return ""
}

// Warning tells why no host fits the pattern. It completes a sentence that begins with the pattern, or is empty.
func (p HostPattern) Warning() string {
	if p.Form == HostRegexp || p.Form == HostAny {
		return ""
	}
	colon := strings.IndexByte(p.Text, ':')
	switch {
	case p.HasPort(), colon >= 0 && strings.Trim(p.Text[:colon], "0123456789abcdef[") != "": // not IPv6
		return "matches nothing, because hosts are compared without their port"
	case strings.HasPrefix(p.Text, ".") && p.Form == HostExact:
		return "matches nothing, because no host begins with a dot; did you mean *" + p.Text + "?"
	case strings.Contains(p.Text, "*"):
		return "matches nothing, because * is a wildcard only at the start or end; use a regular expression between slashes"
	case strings.Contains(p.Text, ","):
		return "matches nothing, because no host has a comma; each pattern is an element of the list"
	}
	return ""
}
