package resource

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// Rewrite is the parsed field rewrite of a route. Literal texts and parameters alternate in it.
type Rewrite struct {
	// Literals are percent-encoded. Literals[i] precedes Params[i], and the last one follows the last parameter.
	Literals []string
	// Params are the names of parameters; "*" is the wildcard.
	Params []string
}

// ParseRewrite parses a template such as /v2/users/{id}/{*}. The error completes a sentence that begins with the field.
func ParseRewrite(template string) (rw Rewrite, err error) {
	switch {
	case !strings.HasPrefix(template, "/"):
		return rw, errors.New("must begin with a slash")
	case len(template) > maxPatternLength:
		return rw, fmt.Errorf("must not be longer than %d bytes", maxPatternLength)
	case urlpath.HasDotSegments(template):
		return rw, errors.New("must not have dot segments")
	}

	// Each round reads a literal and, if a brace follows, the parameter after it.
	rest := template
	for {
		literal, afterBrace, hasParam := strings.Cut(rest, "{")
		if literal, err = escapeLiteral(literal); err != nil {
			return rw, err
		}
		rw.Literals = append(rw.Literals, literal)
		if !hasParam {
			return rw, nil
		}

		name, afterParam, isClosed := strings.Cut(afterBrace, "}")
		if !isClosed || name == "" || strings.ContainsAny(name, "{:") {
			return rw, errors.New("must write a parameter as {name} and the wildcard as {*}")
		}
		rw.Params = append(rw.Params, name)
		rest = afterParam
	}
}

// escapeLiteral percent-encodes what a path cannot contain, and keeps existing escapes.
func escapeLiteral(literal string) (string, error) {
	if _, err := url.PathUnescape(literal); err != nil {
		return "", errors.New("must write a percent sign as %25")
	}
	switch {
	case strings.ContainsAny(literal, "?#"):
		return "", errors.New(
			"must be a path without a query or fragment; the client's query is kept, and the URL of the service can add to it",
		)
	case strings.ContainsAny(literal, "*}"):
		return "", errors.New("must write a parameter as {name} and the wildcard as {*}")
	case strings.ContainsFunc(literal, func(r rune) bool { return r < ' ' || r == 0x7f }):
		return "", errors.New("must not have control characters")
	}

	var b strings.Builder
	for _, c := range []byte(literal) {
		if c > '~' || strings.IndexByte(" \"<>\\^`|", c) >= 0 {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String(), nil
}

// checkRewrite validates the field rewrite, and checks that every path of the route has the parameters that it uses.
func (r *Route) checkRewrite() (errs []error) {
	if r.Rewrite == "" {
		return nil
	}

	if r.StripPath {
		errs = errorListAt("rewrite", "cannot be combined with stripPath; /{*} keeps only what the wildcard matched")
	}
	if !r.HasUpstream() {
		errs = append(errs, errorListAt(
			"rewrite", "needs a service, because it changes only the path that is sent upstream",
		)...)
	}

	rw, err := ParseRewrite(r.Rewrite)
	if err != nil {
		return append(errs, Invalid("rewrite", r.Rewrite, "%s", err))
	}
	for _, name := range withoutDuplicates(rw.Params) {
		if path := r.FirstPathWithoutParam(name); path != "" {
			errs = append(errs, Invalid(
				"rewrite", r.Rewrite, "must not use {%s}, which path %s does not have", name, path,
			))
		}
	}
	return errs
}

// PatternParams returns the names of a pattern's parameters, and "*" for its wildcard.
func PatternParams(pattern string) (names []string) {
	for {
		start := strings.IndexAny(pattern, "{*")
		if start < 0 {
			return names
		}
		end := start + LeadingParamLen(pattern[start:])
		name, _, _ := strings.Cut(strings.Trim(pattern[start:end], "{}"), ":")
		names = append(names, name)
		pattern = pattern[end:]
	}
}
