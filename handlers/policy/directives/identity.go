package directives

import (
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// identityPlaceholders matches the start of the placeholders that say who the client is.
var identityPlaceholders = regexp.MustCompile(`\{(http\.auth\.user\.|http\.request\.tls\.client\.|tls_client_)`)

// identityHeaders returns the request headers that the Caddyfile directives in text set from the user's identity: those
// in copy_headers of forward_auth, and those that request_header or header_up sets to a placeholder of the user or
// of the client's certificate.
func identityHeaders(text string) (names []string) {
	// "use" is the file name for error messages. Provision reports any syntax error.
	tokens, _ := caddyfile.Tokenize([]byte(text), "use")
	for d := caddyfile.NewDispenser(tokens); d.Next(); {
		switch d.Val() {
		case "copy_headers":
			names = append(names, copiedHeaders(d)...)
		case "request_header", "header_up":
			if name, ok := headerSetFromUser(d.RemainingArgs()); ok {
				names = append(names, name)
			}
		}
	}
	return names
}

// copiedHeaders consumes the arguments and the block of copy_headers, and returns the request headers that they set.
func copiedHeaders(d *caddyfile.Dispenser) (names []string) {
	args := d.RemainingArgs()
	for nesting := d.Nesting(); d.NextBlock(nesting); {
		args = append(args, d.Val())
	}
	for _, arg := range args {
		// An argument may be from>to, which renames the header.
		names = append(names, arg[strings.LastIndexByte(arg, '>')+1:])
	}
	return names
}

// headerSetFromUser returns the header that request_header sets, if its value has one of identityPlaceholders.
// args are those of the directive: [matcher] name value.
func headerSetFromUser(args []string) (name string, ok bool) {
	if len(args) == 3 && strings.ContainsAny(args[0], "/*@") { // a matcher is a path, * or @name
		args = args[1:]
	}
	if len(args) != 2 || !identityPlaceholders.MatchString(args[1]) {
		return "", false
	}
	return strings.Trim(args[0], "+:"), true // as in +Name, which appends, or Name:
}

// MayCheckPasswords implements [policyinfo.PasswordChecker]. forward_auth shows a Basic login to its server.
func (h *Handler) MayCheckPasswords() bool {
	used, _ := Allowlist{"*"}.checkText(h.text) // Provision reports the error
	return slices.Contains(used, "basic_auth") || slices.Contains(used, "forward_auth")
}

var _ policyinfo.PasswordChecker = (*Handler)(nil)

// RemovedHeaders returns the request headers that the directives remove from every request: with request_header,
// outside any block and without a matcher.
func (h *Handler) RemovedHeaders() (names []string) {
	tokens, _ := caddyfile.Tokenize([]byte(h.text), "use") // Provision reports the error
	for d := caddyfile.NewDispenser(tokens); d.Next(); {
		if line := d.NextSegment(); len(line) == 2 && line.Directive() == "request_header" {
			if name, removes := strings.CutPrefix(line[1].Text, "-"); removes {
				names = append(names, name)
			}
		}
	}
	return names
}

// SetHeaders returns the canonical names of the request headers that the directives replace in every request: with
// request_header, outside any block and without a matcher.
func (h *Handler) SetHeaders() []string {
	tokens, _ := caddyfile.Tokenize([]byte(h.text), "use") // Provision reports the error

	var names []string
	for d := caddyfile.NewDispenser(tokens); d.Next(); {
		line := d.NextSegment()
		if len(line) != 3 || line.Directive() != "request_header" {
			continue
		}

		// Other first characters begin a matcher, or stand for another operation.
		name := strings.TrimSuffix(line[1].Text, ":")
		if name != "" && !strings.ContainsAny(name[:1], "/*@+-?>") {
			names = append(names, http.CanonicalHeaderKey(name))
		}
	}
	return names
}
