package adminext

import "github.com/dgate-io/caddy-dgate/internal/resource"

// requireClusterData rejects reads on a node that has not yet received its cluster's data. Such a node would return an
// empty list, export or backup, which the client could mistake for a valid result.
func (c *call) requireClusterData(e endpoint) error {
	if !c.readsLocalData(e) {
		return nil
	}

	if err := c.app.AwaitResources(c.r.Context()); err != nil {
		return resource.Errorf(resource.Overloaded, "%v; use another node, or see dgate-cli cluster status", err)
	}
	return nil
}

// readsLocalData reports whether the endpoint responds from this node's copy of the data. It is false for writes,
// because they go through the leader. It is also false for the status endpoints, which must work while the node is
// joining.
func (c *call) readsLocalData(e endpoint) bool {
	segments, _ := splitPath(c.r.URL)
	if len(segments) == 0 {
		return false
	}

	switch segments[0] {
	case "api", "history", "candidate", "candidates":
		dryRun, _ := c.boolParam("dryRun") // ignore an invalid value here; the endpoint's handler reports it
		return c.isReadOnly(e) || dryRun
	}
	return pathEquals(segments, "cluster", "backup")
}
