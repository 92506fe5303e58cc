package directives

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// directive is one directive of a step.
type directive struct {
	name  string
	args  []string // without the matcher
	block []string // all words between its braces
}

// defaultDirectives returns the directives of the step. ok is false if one is beyond the default ones, and so can do
// anything.
func (h *Handler) defaultDirectives() (all []directive, ok bool) {
	if _, err := Allowlist(nil).checkText(h.text); err != nil {
		return nil, false
	}

	tokens, _ := caddyfile.Tokenize([]byte(h.text), "use") // checkText has tokenized it
	for d := caddyfile.NewDispenser(tokens); d.Next(); {
		found := directive{name: d.Val()}
		found.args = d.RemainingArgs()
		if len(found.args) > 0 && (found.args[0] == "*" || strings.HasPrefix(found.args[0], "/")) {
			found.args = found.args[1:]
		}
		for nesting := d.Nesting(); d.NextBlock(nesting); {
			found.block = append(found.block, d.Val())
		}
		all = append(all, found)
	}
	return all, true
}

// FixedStatuses implements [policyinfo.FixedResponder].
func (h *Handler) FixedStatuses() []int {
	all, _ := h.defaultDirectives()

	var statuses []int
	for _, d := range all {
		if !slices.Contains(respondingDirectives, d.name) {
			continue
		}
		status, ok := d.status()
		if !ok {
			return nil
		}
		statuses = append(statuses, status)
	}
	return statuses
}

// status returns the status of a directive that responds. ok is false if its arguments do not tell.
func (d directive) status() (status int, ok bool) {
	if d.name == "basic_auth" || len(d.args) == 0 {
		return 0, false
	}

	last := d.args[len(d.args)-1]
	if d.name == "redir" {
		switch {
		case len(d.args) == 1, last == "temporary":
			return http.StatusFound, true
		case last == "permanent":
			return http.StatusMovedPermanently, true
		}
	}

	status, err := strconv.Atoi(last)
	return status, err == nil
}

// RewrittenHeaders implements [policyinfo.HeaderRewriter]. It leaves out a header that gets the request's random ID,
// by which no guard can decide.
func (h *Handler) RewrittenHeaders() (names []string, only bool) {
	all, ok := h.defaultDirectives()
	if !ok {
		return nil, false
	}

	for _, d := range all {
		switch {
		case !slices.Contains(rewritingDirectives, d.name):
		case d.name == "request_body" && !slices.Contains(d.block, "set"): // only a limit
		case d.name != "request_header" || len(d.args) == 0:
			return nil, false
		case len(d.args) == 2 && options.ExpandShorthands(d.args[1]) == "{http.request.uuid}":
		default:
			names = append(names, strings.Trim(d.args[0], "+-?>:")) // as in -Name, which removes it, or Name:
		}
	}
	return names, true
}

var (
	_ policyinfo.FixedResponder = (*Handler)(nil)
	_ policyinfo.HeaderRewriter = (*Handler)(nil)
)
