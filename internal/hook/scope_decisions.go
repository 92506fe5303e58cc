package hook

import "net/url"

// Decisions holds the instructions for the proxy from the hooks that have run so far. They travel with the request, so
// that a module has the same effect wherever it stands among the steps.
type Decisions struct {
	// Service replaces the route's service, and URL replaces the addresses of the service. fetchUpstream chooses them.
	Service string
	URL     *url.URL
	// URLCopiesPath and URLCopiesQuery are the results of [Scope.CopiedTo] for URL.
	URLCopiesPath, URLCopiesQuery bool
	// PreferredAddresses is as in [Target]. It is never modified.
	PreferredAddresses []string

	// HostSetByHook is true if a hook has set request.host, which the upstream then gets regardless of preserveHost.
	// ClientHost is the value before that.
	HostSetByHook bool
	ClientHost    string

	// ReplacedHeaders names the response headers that hooks have set, and that replace the upstream's. Copies of the
	// request share the list, so it is never modified.
	ReplacedHeaders []string
	// OnHeaderReplaced is called with the values of such a header that are kept and dropped. It may be nil, and may be
	// called after the request has ended.
	OnHeaderReplaced func(name string, kept, dropped []string)

	// FinalModuleHasRun is true if the route's last module has run, and has sent the request to the steps of another
	// service.
	FinalModuleHasRun bool
}

// Decisions returns a copy of the request's decisions.
func (s *State) Decisions() Decisions {
	if s.extras == nil {
		return Decisions{}
	}
	return s.extras.decisions
}

// EditDecisions returns the decisions of the request for modification.
func (s *State) EditDecisions() *Decisions { return &s.ensureExtras().decisions }

// RestoreDecisions undoes the decisions that were made since [State.Decisions] returned d.
func (s *State) RestoreDecisions(d Decisions) {
	if s.extras != nil {
		s.extras.decisions = d
	}
}
