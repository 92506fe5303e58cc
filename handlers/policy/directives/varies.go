package directives

import (
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
)

// variesByRequest reports whether the directives can give different responses to requests for the same URL, as
// `header X-Client {client_ip}` does. Request headers do not count: the upstream names those that matter in Vary. Nor
// do the groups of regular expressions, whose source only the chain knows.
func variesByRequest(text string) bool {
	tokens, _ := caddyfile.Tokenize([]byte(text), "use") // Provision reports the error
	for d := caddyfile.NewDispenser(tokens); d.Next(); {
		if first := d.Val(); first == "request_header" || first == "log_append" {
			d.RemainingArgs()
			continue
		}
		for more := true; more; more = d.NextArg() {
			if request.VariesByRequest(options.Capture.ReplaceAllString(options.ExpandShorthands(d.Val()), "")) {
				return true
			}
		}
	}
	return false
}
