package directives

import (
	"slices"

	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// localDirectives are those beyond the default ones that read no file, and send the request nowhere.
var localDirectives = Allowlist{"abort", "handle", "handle_path", "map", "route", "vars"}

// MayRefuse implements [policyinfo.Refuser].
func (h *Handler) MayRefuse() bool {
	used, err := slices.Concat(localDirectives, NamedMatchers(h.text)).checkText(h.text)
	if err != nil {
		return false
	}
	if slices.Contains(used, "abort") {
		return true
	}

	tokens, _ := caddyfile.Tokenize([]byte(h.text), "use") // checkText has tokenized it
	isRefusal := func(token caddyfile.Token) bool { return token.Text == "401" || token.Text == "403" }
	responds := slices.Contains(used, "respond") || slices.Contains(used, "error")
	return responds && slices.ContainsFunc(tokens, isRefusal)
}

var _ policyinfo.Refuser = (*Handler)(nil)
