package directives

import (
	"slices"

	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// MayRefuse implements [policyinfo.Refuser].
func (h *Handler) MayRefuse() bool {
	// Like the default directives, these read no file, and send the request nowhere.
	local := Allowlist{"abort", "handle", "handle_path", "map", "route", "vars"}
	used, err := slices.Concat(local, NamedMatchers(h.text)).checkText(h.text)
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
