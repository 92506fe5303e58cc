package upstream

import (
	"net/http"
	"net/url"
)

// TransportForWorker returns a transport for the requests that a Worker (a module with a fetch handler) sends in place
// of req. They may be concurrent and outlive the client's request, so they record nothing in it. If the service fails
// and the Worker does not catch the error, the client gets the same status as without the Worker. scriptURL is as for
// [Exchange.UseScriptURL].
func (ps *Pools) TransportForWorker(req Request, scriptURL *url.URL) http.RoundTripper {
	req.Hooks = nil
	req.AttemptTimer = nil
	req.Attempts = nil
	return &caller{pools: ps, request: req, replacesClient: true, scriptURL: scriptURL}
}
