package policyinfo

// The handlers of built-in policies implement these optional interfaces, to say what the public policy.Traits cannot.

// ContentServer is a handler that knows whether it can respond with content, as those of caddy and redirect do. Other
// handlers are assumed to be able to. See [Traits.NeverServesContent].
type ContentServer interface {
	MayServe() bool
}

// Responder is a handler that knows whether it sends a successful response to some requests, as that of caddy does.
// Other handlers are not known to. See [Traits.ServesContent] and [Traits.ServesOnlyConstantText].
type Responder interface {
	Serves() bool
	ServesOnlyConstantText() bool
}

// Limiter is a handler that counts requests: that of rate-limit or concurrency. Other handlers have no counters of
// their own. See [Traits.HasOwnCounters].
type Limiter interface {
	// SharesCounters reports whether equal steps of different resources count together.
	SharesCounters() bool
	// DependsOnUser reports whether the step needs the user, for its counter or its limit.
	DependsOnUser() bool
}

// RequestWrapper is a handler that holds something until the request ends, as that of concurrency does, so it must run
// around the real request. Other handlers may be able to judge a copy.
type RequestWrapper interface {
	WrapsRequest()
}

// HeaderRemover is a handler that removes request headers, as those of caddy and headers do. Other handlers are not
// known to remove any. See [Traits.RemovedHeaders].
type HeaderRemover interface {
	RemovedHeaders() []string
}

// HeaderSetter is a handler that sets request headers, as those of caddy and headers do. Other handlers are not known
// to set any.
type HeaderSetter interface {
	// SetHeaders returns the canonical names of the headers that the step replaces in every request.
	SetHeaders() []string
}

// HeaderRewriter is a handler that may change nothing of a request but some headers, as those of caddy and headers do.
// See [Traits.RewritesOnlyHeaders].
type HeaderRewriter interface {
	// RewrittenHeaders returns the names of those headers. only is false if the step may change more than them.
	RewrittenHeaders() (names []string, only bool)
}

// FixedResponder is a handler that may know the statuses of its responses, as those of caddy and redirect do. See
// [Traits.FixedStatuses].
type FixedResponder interface {
	FixedStatuses() []int
}

// LiteralHandler is a handler that expands no placeholders in its options: that of headers or redirect. The options of
// other handlers are searched for placeholders. See [Traits.PlaceholderReads].
type LiteralHandler interface {
	HasLiteralOptions()
}
