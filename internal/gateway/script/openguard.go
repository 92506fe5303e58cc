package script

import (
	"errors"
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// A module with a [lint.OpenGuard] is refused when it is created or changed. One that is loaded all the same, because
// it is stored already or a node starts with it, serves no request.

// openGuardError returns the error for the requests of a program with such a guard, or nil.
func openGuardError(prog *js.Program) error {
	defect, found := prog.Findings.Patterns.FindOpenGuard()
	if !found {
		return nil
	}
	return &httpmsg.StatusError{Status: http.StatusServiceUnavailable, Err: errors.New(defect.Message)}
}

// OpenGuard returns the defect that keeps the bundle from serving requests, if it has been compiled and has one.
func (b *Bundle) OpenGuard() (_ lint.Finding, found bool) {
	compiled := b.current.Load()
	if compiled == nil {
		return lint.Finding{}, false
	}
	return compiled.prog.Findings.Patterns.FindOpenGuard()
}

// OpenGuard is [Bundle.OpenGuard] for the modules of a site.
func (s *Site) OpenGuard() (_ lint.Finding, found bool) { return s.code.Load().OpenGuard() }
