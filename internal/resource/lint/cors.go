package lint

import (
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"
)

var corsWildcard = define("cors-wildcard",
	"A `cors` step has a misplaced `*`. In an origin, it can match domains that you do not own. In other options, "+
		"browsers take it literally.",
	"Use it only alone, or as in `https://*.example.com`. With `credentials`, list the exposed headers by name.")

// CORS has the options of the policy cors.
type CORS struct {
	Origins, Methods, Headers, ExposeHeaders []string
	Credentials                              bool
}

// Findings returns the warnings about the options.
func (c CORS) Findings() (f Findings) {
	for _, origin := range c.Origins {
		misplaced := origin != "*" && strings.Contains(strings.Replace(origin, "://*.", "", 1), "*")
		f.addIf(misplaced, corsWildcard, "origins",
			"may match other owners' domains, or none, with %s: use * only as in https://*.example.com", origin)
		f.addIf(strings.ContainsAny(origin, ",;$()"), literalValue, "origins",
			"compares origins with %q literally: write a list of origins", origin)
	}

	const useDefault = "uses the default %s, because the list is empty: add entries, or remove it"
	f.addIf(isExplicitlyEmpty(c.Methods), EmptyOption, "methods", useDefault, "methods")
	f.checkCORSNames("methods", c.Methods)
	f.addIf(isExplicitlyEmpty(c.Headers), EmptyOption, "headers", useDefault, "headers")
	f.checkCORSNames("headers", c.Headers)
	f.checkCORSNames("expose_headers", c.ExposeHeaders)

	f.addIf(c.Credentials && slices.Contains(c.ExposeHeaders, "*"), corsWildcard, "expose_headers",
		"exposes no headers with *, because browsers take it literally with credentials: list the names")
	return f
}

// checkCORSNames checks a list of methods or headers. It splits the entries at commas, as browsers do.
func (fs *Findings) checkCORSNames(option string, list []string) {
	for name := range strings.FieldsFuncSeq(strings.Join(list, ","), func(c rune) bool { return c == ',' }) {
		name = strings.TrimSpace(name)
		meansAll := slices.Contains([]string{"all", "any", "true", "false"}, strings.ToLower(name))
		fs.addIf(meansAll || !httpguts.ValidHeaderFieldName(name), literalValue, option,
			"sends %q in %s as one name: write a list of names, or * for all", name, option)
		fs.addIf(name != "*" && strings.Contains(name, "*"), corsWildcard, option,
			"sends %s in %s, which browsers do not treat as a pattern: list each name", name, option)
	}
}
