package upstream

// Again returns an exchange for a second request with the same targets and the same turn, which a hook makes while it
// holds the response of x. That request has no hooks, and does not decide the outcome of the client's.
func (x *Exchange) Again() *Exchange {
	x.unreserve() // or the first request could keep the second from an upstream that limits requests in flight
	req := x.Request
	req.Hooks = nil
	req.Replaced = nil
	req.Attempts = new(Attempts)
	return &Exchange{Request: req, pools: x.pools, pool: x.pool, targets: x.targets, turn: x.turn, scripted: x.scripted}
}
