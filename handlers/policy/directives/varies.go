package directives

import (
	"regexp"

	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// userPlaceholder matches the placeholders of the authenticated user. They need not count as varying in a request
// header, because a cache keeps separate responses for each user.
var userPlaceholder = regexp.MustCompile(`\{http\.auth\.user\.[^{}]*\}`)

// variesByRequest reports whether the Caddyfile directives in text can give different responses to requests for the
// same URL, as `header X-Client {client_ip}` does. Setting a request header from such a placeholder also counts: Vary
// does not help, because the cache sees the request before the header is set. Placeholders for the groups of regular
// expressions do not count, because only the chain of steps knows what those expressions read.
func variesByRequest(text string) bool {
	tokens, _ := caddyfile.Tokenize([]byte(text), "use") // "use" is the file name; Provision reports the error
	for d := caddyfile.NewDispenser(tokens); d.Next(); {
		line := []string{d.Val()}
		for d.NextArg() {
			line = append(line, d.Val())
		}

		directive := line[0]
		setsHeader := directive == "request_header" // request_header <name> <value>
		onlyInformsUpstream := setsHeader && len(line) == 3 && request.IsInformativeHeader(line[1])
		if directive == "log_append" || onlyInformsUpstream {
			continue
		}

		for _, word := range line {
			word = options.ExpandShorthands(word)
			if setsHeader {
				word = userPlaceholder.ReplaceAllString(word, "")
			}
			if request.VariesByRequest(word, policyinfo.URL|policyinfo.Captures) {
				return true
			}
		}
	}
	return false
}
