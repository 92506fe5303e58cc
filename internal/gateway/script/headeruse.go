package script

import (
	"bytes"
	"regexp"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

const stringLiteral = `"[^"]*"|'[^']*'|` + "`[^`]*`"

var (
	// namedHeaderUse matches a call that changes a header, or reads one whose name is a literal.
	namedHeaderUse = regexp.MustCompile(`\bheaders\s*\??\.((get|has)\(\s*("[^"]*"|'[^']*')\s*\)|set|append|delete)`)
	// anyHeaderUse matches any use of the headers of a message, also by destructuring.
	anyHeaderUse = regexp.MustCompile(`\.headers\b|\bheaders(\.\w|\[|\s*[,}]|\s*:[\w\s,:]+\}\s*=)`)

	// fetchOfOwnRequest matches a call that gets a URL, and at most a literal object. It forwards no Request.
	fetchOfOwnRequest = regexp.MustCompile(`\bfetch\(\s*(` + stringLiteral + `|[\w.]*(?i:url))\s*(\)|,\s*\{)`)
	anyFetch          = regexp.MustCompile(`\bfetch\(`)
)

// MayReadHeader reports whether the sources of the step name a header, compute the name of one, or pass all of them on.
func (s *Step) MayReadHeader(name string) bool {
	lowerName := bytes.ToLower([]byte(name))
	return slices.ContainsFunc(s.Bundle.Modules, func(m *resource.Module) bool {
		if bytes.Contains(bytes.ToLower(m.Payload), lowerName) {
			return true
		}

		mayUseAllHeaders := anyHeaderUse.Match(namedHeaderUse.ReplaceAll(m.Payload, nil))
		mayForwardRequest := anyFetch.Match(fetchOfOwnRequest.ReplaceAll(m.Payload, nil))
		return mayUseAllHeaders || mayForwardRequest
	})
}
