package adminext

import (
	"net/http"
	"time"
)

// ServiceHealth describes the health of a service's upstreams, as seen by this node.
type ServiceHealth struct {
	// Checks lists the kinds of health checks that the service uses. The kinds are "active" and "passive".
	Checks []string `json:"checks"`
	// Upstreams are in the order of the service's URLs.
	Upstreams []UpstreamHealth `json:"upstreams"`
	// Draining counts the requests in flight, on all nodes, to each address that the service no longer has.
	Draining map[string]int `json:"draining,omitempty"`
	// Problems lists the service's problems on all nodes of the cluster.
	Problems []HealthProblem `json:"problems,omitempty"`
	// Missing names the nodes that did not respond.
	Missing []string `json:"missing,omitempty"`
}

// HealthProblem is an unhealthy upstream, a failure of discovery, or an unusable secret, on one node.
type HealthProblem struct {
	// Node is the name of the node.
	Node string `json:"node"`
	// Address is the address of the affected upstream, if any.
	Address string `json:"address,omitempty"`
	// Since is when the upstream stopped being healthy.
	Since time.Time `json:"since,omitzero"`
	// Error is the latest failure.
	Error string `json:"error"`
}

// UpstreamHealth describes the health of one upstream, as seen by this node.
type UpstreamHealth struct {
	// URL is the service URL that the upstream belongs to.
	URL string `json:"url"`
	// Address is the dial address, host:port.
	Address string `json:"address"`
	// Healthy is false while the upstream is skipped, or fails the service's health checks.
	Healthy bool `json:"healthy"`
	// LastResort is true if connection errors have made the upstream fail its passive checks, but it has since passed
	// an active check. It then gets the requests that no other upstream can take.
	LastResort bool `json:"lastResort,omitempty"`
	// Requests is the number of requests in flight.
	Requests int `json:"requests"`
	// Fails is the larger of two counts: the failures since the last success, and the recent failures recorded by
	// passive health checks.
	Fails int `json:"fails"`
}

var serviceHealthMethods = methods{http.MethodGet: {run: getServiceHealth, requiredPermission: permRead}}

// healthSegment is the last path segment of a service's health endpoint.
const healthSegment = "health"

func getServiceHealth(c *call) (*reply, error) {
	key := c.kind.KeyOf(c.pathParams[:len(c.pathParams)-1]...) // without the segment "health"
	if _, err := c.readRecord(key); err != nil {
		return nil, err
	}
	return okReply(c.app.Health(c.r.Context(), key.Namespace, key.Name))
}
