// Package upstream sends requests to services: discovery, load balancing, passive health, timeouts, retries and
// tunnels. It opens no connection itself. A [Forwarder] prepares the request, calls [Exchange.RoundTrip] once, and
// copies the response to the client.
//
// Only the exchange repeats a request that an upstream may have processed (retry.go). Its [Transport] repeats none, and
// Caddy's reverse proxy sees one round trip. policy.TryService starts a new exchange, which shares the count of
// repetitions through [Attempts].
//
// Each attempt gets one result. The health of the upstream, the statistics of the service and the outcome of the
// request all follow from that. To learn how, read the comment on attemptResult (result.go), then that on tracker
// (tracker.go).
//
// # Where to find what
//
// Services and their addresses:
//   - service.go: turning a service and its URLs into targets. socketfilter.go: the interface for allowing sockets
//   - settings.go: reading the retries and health checks of its `proxy` object. proxies.go: validating that object
//   - discovery.go: DNS lookups, and when they are repeated. discovery_maxage.go: when their addresses expire
//   - instances.go: lists of instances
//   - pool.go: a service's current addresses, and waiting for discovery. pools.go: what survives a change or a reload
//   - balance.go: which upstream is tried next, by health, priority and free capacity. The selection policies and
//     sticky sessions are in handlers/internal/proxy
//   - preferred.go: the addresses that a script sees and may prefer
//
// The request:
//   - exchange.go: its course from start to end, and the error for a service without upstreams. attempt.go: one attempt
//   - request.go: the URL, Host and X-DGate-* headers that the upstream gets. The X-Forwarded headers are set in
//     handlers/internal/proxy
//   - identity.go: identity headers. credentials.go: a service's credential and client certificate
//   - retry.go: which failures and methods are retried, how often and after what delay, and whether a body is buffered
//   - requestbody.go: keeping a body for retries, and the size limits for that
//   - watchdog.go: timeouts while waiting for a response. upload.go: the timeout for a client that stalls
//
// The response:
//   - response.go: passing it to the hooks and the client, and reading its gRPC status
//   - stall.go: which responses are streams, and read_timeout for the bodies of others
//   - grpcdeadline.go: turning the reset at a gRPC call's deadline into a status
//   - witness.go: telling a canary the status of each attempt
//   - effects.go: whether an attempt may have been executed, for the policy idempotency
//   - location.go: rewriting redirects for forwardPrefix, and those to the upstream's private address
//   - attempt_span.go: the span of an attempt in a trace
//   - tunnel.go: WebSockets and other upgraded connections. tunnel_copy*.go: their buffers
//   - tunnel_idle.go: ending a WebSocket whose client has left
//   - tunnel_shutdown.go: closing them at shutdown
//
// Health:
//   - result.go: whose fault a failure is, and whether it counts against the upstream
//   - tracker.go: when a failing upstream is skipped and for how long, and passive health checks
//   - silence.go: noticing an upstream that does not respond. silence_takeover.go: when requests avoid it
//   - active.go: active health checks and their defaults
//   - health.go: the report of health. events.go: events about health, DNS and instances
//   - draining.go: counting the requests that are still in flight to removed addresses
//
// Other senders:
//   - caller.go: a script's requests to a service. origin.go: a Worker's fetches to its route's service
//   - repeat.go: a second request that a hook makes while it holds the response
//   - replay.go: rehearsals, and the settings of a service that they compare directly
package upstream
