package adminext

import (
	"context"
	"net/http"
	"time"
)

// ServiceHealth is what this node knows of the upstreams of a service.
type ServiceHealth struct {
	// Checks are the kinds of health checks that the service has: active, passive, both or none.
	Checks []string `json:"checks"`
	// Upstreams are in the order of the service's URLs.
	Upstreams []UpstreamHealth `json:"upstreams"`
	// Problems are those that any node of the cluster has with the service.
	Problems []HealthProblem `json:"problems,omitempty"`
	// Missing names the nodes that did not respond.
	Missing []string `json:"missing,omitempty"`
}

// HealthProblem is an unhealthy upstream, a failure of discovery, or an unusable secret, on one node.
type HealthProblem struct {
	// Node is the name of the node.
	Node string `json:"node"`
	// Address is that of the upstream, if the problem is about one.
	Address string `json:"address,omitempty"`
	// Since is when the upstream stopped being healthy.
	Since time.Time `json:"since,omitzero"`
	// Error is the latest failure.
	Error string `json:"error"`
}

// ClusterHealthReporter is an [App] that can ask other nodes about a service.
type ClusterHealthReporter interface {
	// ClusterHealth is like [App.Health], but also lists the problems that each node reports.
	ClusterHealth(ctx context.Context, namespace, service string) (ServiceHealth, error)
}

// UpstreamHealth is what this node knows of one upstream.
type UpstreamHealth struct {
	// URL is that of the service.
	URL string `json:"url"`
	// Address is the dial address, host:port.
	Address string `json:"address"`
	// Healthy is false while the upstream is skipped, or fails the service's health checks.
	Healthy bool `json:"healthy"`
	// Requests counts those in flight.
	Requests int `json:"requests"`
	// Fails counts the failures since the last success, or those that passive checks remember if they are more.
	Fails int `json:"fails"`
}

var serviceHealth = methods{http.MethodGet: {run: getHealth, need: reads}}

// healthSegment is the last path segment of a service's health endpoint.
const healthSegment = "health"

func getHealth(c *call) (*reply, error) {
	key := c.kind.KeyOf(c.key[:len(c.key)-1]...)
	if _, err := c.read(key); err != nil {
		return nil, err
	}
	if cluster, ok := c.app.(ClusterHealthReporter); ok {
		return okReply(cluster.ClusterHealth(c.r.Context(), key.Namespace, key.Name))
	}
	return okReply(c.app.Health(key.Namespace, key.Name))
}
