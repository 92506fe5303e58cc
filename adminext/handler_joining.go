package adminext

import (
	"context"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// clusteredApp is an [App] that may be joining a cluster. Its store can then be open, but not yet hold the cluster's
// resources.
type clusteredApp interface {
	// AwaitResources returns nil once this node has the cluster's resources. It may fail without waiting.
	AwaitResources(ctx context.Context) error
}

// requireData rejects reads on a node that has not yet received its cluster's data. Such a node would return an empty
// list, export or backup, which the client could mistake for a valid result.
func (c *call) requireData(e endpoint) error {
	app, ok := c.app.(clusteredApp)
	if !ok || !c.readsData(e) {
		return nil
	}

	if err := app.AwaitResources(c.r.Context()); err != nil {
		return resource.Errorf(resource.Overloaded, "%v; use another node, or see dgate-cli cluster status", err)
	}
	return nil
}

// readsData reports whether the endpoint responds from this node's copy of the data. It is false for writes, because
// they go through the leader. It is also false for the status endpoints, which must work while the node is joining.
func (c *call) readsData(e endpoint) bool {
	segments, _ := splitPath(c.r.URL)
	if len(segments) == 0 {
		return false
	}

	switch segments[0] {
	case "api", "history", "candidate", "candidates":
		dryRun, _ := c.boolParam("dryRun") // ignore an invalid value here; the endpoint's handler reports it
		return c.readOnly(e) || dryRun
	}
	return pathEquals(segments, "cluster", "backup")
}
