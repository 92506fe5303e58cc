package candidate

// Unjudged counts what has happened on a route during a canary, but has no influence on the verdict.
type Unjudged struct {
	// AcceptedRejections are the canary's error responses that an [Expectation] covers.
	AcceptedRejections uint64 `json:"acceptedRejections,omitempty"`
	// ClosedSockets are the WebSockets that a step has closed because of a message.
	ClosedSockets ByGroup `json:"closedSockets,omitzero"`
}

func (u Unjudged) plus(other Unjudged) Unjudged {
	u.AcceptedRejections += other.AcceptedRejections
	u.ClosedSockets.add(other.ClosedSockets)
	return u
}

// CountAcceptedRejection counts a request for [Unjudged.AcceptedRejections].
func (t *Tally) CountAcceptedRejection(request *OpenRequest) {
	t.countUnjudged(request.Route, Unjudged{AcceptedRejections: 1})
}

// CountClosedSocket counts a connection for [Unjudged.ClosedSockets].
func (t *Tally) CountClosedSocket(handshake *OpenRequest) {
	closed := ByGroup{Live: 1}
	if handshake.InCanary {
		closed = ByGroup{Canary: 1}
	}
	t.countUnjudged(handshake.Route, Unjudged{ClosedSockets: closed})
}

func (t *Tally) countUnjudged(route Route, more Unjudged) {
	if route.Name == "" {
		return
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.unjudged[route.path()] = t.unjudged[route.path()].plus(more)
}
