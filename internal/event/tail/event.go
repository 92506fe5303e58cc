// Package tail streams requests as they are served, and what scripts write to the console, from all nodes of a cluster.
//
// event.go has the events and their filter, hub.go the subscriptions between nodes, queue.go what happens if a reader
// is slow, and outcome.go whose fault a failed request was.
package tail

import (
	"slices"
	"time"
)

// Event is a request that has been served, or a line of a module's console.
type Event struct {
	Time time.Time `json:"time"`
	// ID is that of the request, also for a line that one of its hooks has logged.
	ID string `json:"id,omitempty"`
	// Node is the id of the node it was on. NodeName is its name, which only clusters of several nodes report.
	Node      string `json:"node,omitempty"`
	NodeName  string `json:"nodeName,omitempty"`
	Namespace string `json:"namespace,omitempty"`
	Route     string `json:"route,omitempty"`
	Module    string `json:"module,omitempty"`

	// Method, Host and Path are those of a request, as the client sent them, without the query.
	Method string `json:"method,omitempty"`
	Host   string `json:"host,omitempty"`
	Path   string `json:"path,omitempty"`
	// Status is that of the response, unless the request has failed in a way that this does not show: 499 if the client
	// has left, 502 if the body broke off, or the equivalent of a gRPC status.
	Status int `json:"status,omitempty"`
	// Outcome is the name of an [Outcome].
	Outcome string `json:"outcome,omitempty"`
	// Took is how long the response took, until its end.
	Took time.Duration `json:"took,omitempty"`
	// Steps are what the request went through, in the order of their ends.
	Steps []Step `json:"steps,omitempty"`
	// Service is empty unless the request has got as far as the service. Upstream is the address that was tried last.
	Service  string `json:"service,omitempty"`
	Upstream string `json:"upstream,omitempty"`
	// FailedUpstream is the URL of the last upstream that failed, also if another one has served the request.
	FailedUpstream string `json:"failedUpstream,omitempty"`
	// Policy is the policy that has responded instead of the service.
	Policy string `json:"policy,omitempty"`
	// Reason is why a policy has refused, or what went wrong.
	Reason string `json:"reason,omitempty"`
	// Consumer is the owner of the API key. Without one, User is the ID that another policy has authenticated.
	Consumer string `json:"consumer,omitempty"`
	User     string `json:"user,omitempty"`
	// Client is the client's IP address.
	Client string `json:"client,omitempty"`
	// Canary is the ID of the canary that has served the request.
	Canary string `json:"canary,omitempty"`
	// Usage is set for requests to language models.
	Usage *Usage `json:"usage,omitempty"`
	// WebSocket is set for connections that have passed the policy websocket.
	WebSocket *WebSocket `json:"websocket,omitempty"`

	// Level and Message are those of a line.
	Level   string `json:"level,omitempty"`
	Message string `json:"message,omitempty"`
}

// Usage is the tokens of a request. Input includes Cached.
type Usage struct {
	Model     string `json:"model"`
	Input     int    `json:"input"`
	Cached    int    `json:"cached"`
	Output    int    `json:"output"`
	Estimated bool   `json:"estimated,omitempty"`
	// CacheWrite is a part of Input, like Cached.
	CacheWrite int `json:"cache_write,omitempty"`
}

// End is when the request ended.
func (e *Event) End() time.Time { return e.Time.Add(e.Took) }

// eventID distinguishes requests from each other.
type eventID struct {
	node  string
	began int64
	took  time.Duration
}

func (e *Event) identity() eventID {
	return eventID{node: e.Node, began: e.Time.UnixNano(), took: e.Took}
}

// Step is a hook or an attempt to reach an upstream.
type Step struct {
	Name string        `json:"name"`
	Took time.Duration `json:"took"`
}

// maxText bounds the texts of an event, in bytes.
const maxText = 2 << 10

// Filter selects events. An empty field matches all.
type Filter struct {
	Namespace string `json:"namespace,omitempty"`
	Route     string `json:"route,omitempty"`
	// Namespaces are those that the watcher may see. If it is empty, the watcher may see all.
	Namespaces []string `json:"namespaces,omitempty"`
	// Errors selects the requests with a status of 500 or above, and the lines of level error.
	Errors bool `json:"errors,omitempty"`
}

func (f Filter) matches(e *Event) bool {
	return (f.Namespace == "" || f.Namespace == e.Namespace) &&
		(len(f.Namespaces) == 0 || slices.Contains(f.Namespaces, e.Namespace)) &&
		(f.Route == "" || f.Route == e.Route) &&
		(!f.Errors || e.Status >= 500 || e.Level == "error")
}
