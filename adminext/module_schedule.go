package adminext

import (
	"net/http"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Schedule is a module that runs at certain times.
type Schedule struct {
	// Namespace and Module identify the scheduled module.
	Namespace string `json:"namespace"`
	Module    string `json:"module"`
	// Schedule is the module's schedule expression.
	Schedule string `json:"schedule"`
	// Next is when it runs next.
	Next time.Time `json:"next"`
	// Last is the scheduled time of the most recent run on any node, or nil if there was none.
	Last *time.Time `json:"last,omitempty"`
	// Node is the ID of the node that claimed the most recent run.
	Node string `json:"node,omitempty"`
	// Failed is true if the most recent run failed. The cause is in the log of the node that ran it.
	Failed bool `json:"failed,omitempty"`
}

// listSchedules lists the scheduled modules in the namespace of the query, or in all that the caller may access.
func listSchedules(c *call) (*reply, error) {
	namespaces, err := c.visibleNamespaces(c.r.URL.Query().Get("namespace"))
	if err != nil {
		return nil, err
	}

	list, err := c.app.Schedules()
	if err != nil {
		return nil, err
	}

	visible := []Schedule{}
	for _, s := range list {
		if namespaces == nil || slices.Contains(namespaces, s.Namespace) {
			visible = append(visible, s)
		}
	}
	return dataReply(http.StatusOK, visible), nil
}

type runRequest struct {
	Namespace string `json:"namespace"`
	Module    string `json:"module"`
}

// runScheduled runs the "scheduled" hook of the module that the request names, now and on this node.
func runScheduled(c *call) (*reply, error) {
	request := runRequest{Namespace: c.app.DefaultNamespace()}
	if err := c.decodeSmallBody(&request); err != nil {
		return nil, err
	}
	if request.Module == "" {
		return nil, resource.Errorf(resource.BadRequest, "module must name the module to run")
	}
	if err := c.rights.checkNamespace(request.Namespace); err != nil {
		return nil, err
	}

	c.logOperation("running a scheduled module")
	ctx := state.WithOrigin(c.r.Context(), state.Origin{}) // the module's writes are not attributed to the caller
	err := c.app.RunScheduled(ctx, resource.Key{Kind: "module", Namespace: request.Namespace, Name: request.Module})
	if err != nil && resource.CodeOf(err) == resource.Internal { // a script error, which the client may see
		return nil, &statusError{http.StatusInternalServerError, err}
	}
	return okReply(struct{}{}, err)
}
