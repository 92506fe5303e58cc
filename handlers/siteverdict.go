package handlers

import (
	"net/http"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/js"
)

// verdict tells the later handlers of a site, and those in handle_errors, what DGate has found out about a request.
type verdict int

const (
	unchecked   verdict = iota
	fellThrough         // it has no route in the namespace of a handler with fallthrough, and avoids no guard there
	admitted            // its route has admitted it, and then failed
	refused             // a guard has rejected it, or it has failed before all guards had accepted it
)

// verdictVar is the request variable that holds the verdict.
const verdictVar = "dgate.verdict"

func verdictOf(r *http.Request) verdict {
	v, _ := caddyhttp.GetVar(r.Context(), verdictVar).(verdict)
	return v
}

func setVerdict(r *http.Request, v verdict) { caddyhttp.SetVar(r.Context(), verdictVar, v) }

// verdictAfter returns the verdict on a request that has ended with err.
func (route *routedRequest) verdictAfter(err error) verdict {
	status := request.StatusOf(err)
	routing := &route.Match.Routing

	if route.Err != nil {
		// A standby may get what fallthrough would pass on, and is then checked like any proxy of the site.
		hasNoRoute := status == http.StatusNotFound && routing.Ambiguity == nil
		isClientError := status == http.StatusBadRequest || status == http.StatusMethodNotAllowed
		if hasNoRoute || (isClientError && route.Match.IsKnownToLackGuards()) {
			return unchecked
		}
		return refused
	}

	progress := route.state.Script.Admission // a copy, which the questions below may change
	// A module can be a guard without saying so, and a client may be able to make it fail.
	const isError = true
	checkHasFailed := js.KindOf(err) != 0 && progress.NoteIfRefusal(http.StatusForbidden, !isError)
	if checkHasFailed || routing.Rejection != nil || progress.NoteIfRefusal(status, isError) {
		return refused
	}
	return admitted
}
