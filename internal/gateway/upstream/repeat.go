package upstream

// NewRepeat returns an exchange for a second request, which a hook makes while it holds the response of x. It has the
// same targets and the same round-robin turn. That request has no hooks, and does not decide the outcome of the
// client's request.
func (x *Exchange) NewRepeat() *Exchange {
	// Otherwise the first request could keep the second from an upstream that limits requests in flight.
	x.endInFlight()

	req := x.Request
	req.Hooks = nil
	req.ReplacedHeaders = nil
	req.Attempts = new(Attempts)
	return &Exchange{
		Request: req, pools: x.pools, pool: x.pool, targets: x.targets, turn: x.turn,
		scriptChoseTargets: x.scriptChoseTargets,
	}
}
