package adminext

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// streamTail streams events from all nodes, one JSON line per batch, until the client disconnects or its token
// becomes invalid.
func streamTail(c *call) (*reply, error) {
	query := c.r.URL.Query()
	filter, err := c.parseTailFilter()
	if err != nil {
		return nil, err
	}
	buildFirstBatch, err := c.earlierFailuresBatch(filter, query.Get("since"))
	if err != nil {
		return nil, err
	}

	setNodeNames := c.app.Stats().NodeNamer()

	header := c.w.Header()
	header.Set("Content-Type", "application/x-ndjson")
	header.Set("Cache-Control", "no-store")
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("X-DGate-Index", strconv.FormatUint(c.indexForHeader(), 10))

	controller := http.NewResponseController(c.w)
	encoder := json.NewEncoder(c.w)
	ctx, cancel := c.untilTokenExpires()
	defer cancel()

	send := func(b tail.Batch) error {
		if err := c.recheckToken(); err != nil {
			return err
		}

		setNodeNames(b.Events)
		if err := encoder.Encode(b); err != nil {
			return err
		}
		return controller.Flush()
	}

	err = c.app.Tail().WatchWithFirstBatch(ctx, filter, buildFirstBatch, send)
	reason := cmp.Or(err, context.Cause(ctx))
	if reason != nil && resource.CodeOf(reason) == resource.Unauthorized {
		_ = encoder.Encode(tail.Batch{Error: reason.Error()}) // the client may be gone
	}
	return &reply{alreadySent: true}, nil
}

// untilTokenExpires returns a context that ends with the request, or when the caller's token expires. A stream without
// events would otherwise not notice that.
func (c *call) untilTokenExpires() (context.Context, context.CancelFunc) {
	token := c.rights.token
	if token == nil || token.ExpiresAt.IsZero() {
		return context.WithCancel(c.r.Context())
	}
	return context.WithTimeoutCause(c.r.Context(), token.ExpiresAt.Sub(clock.Now()), errTokenExpired(token))
}

// parseTailFilter returns the filter that the query describes, limited to the namespaces that the caller may see.
func (c *call) parseTailFilter() (tail.Filter, error) {
	query := c.r.URL.Query()
	filter := tail.Filter{Namespace: query.Get("namespace"), Route: query.Get("route")}
	if text := query.Get("errors"); text != "" {
		var err error
		if filter.Errors, err = strconv.ParseBool(text); err != nil {
			return tail.Filter{}, resource.Errorf(resource.BadRequest, "errors must be true or false")
		}
	}

	if filter.Namespace == allNamespaces {
		filter.Namespace = ""
	}
	switch {
	case filter.Namespace != "":
		if err := c.rights.checkNamespace(filter.Namespace); err != nil {
			return tail.Filter{}, err
		}
	case !c.rights.coversAllNamespaces():
		// Without a namespace parameter, a restricted caller sees only its own namespaces.
		filter.Namespaces = c.rights.Namespaces
	}
	return filter, c.checkFilterNamesExist(filter)
}

// earlierFailuresBatch returns a function that builds the first batch of a tail (a live stream of events): the failed
// requests since the given time, oldest first. The builder gets the IDs of the nodes that the tail could not reach, and
// adds their names to the batch's Missing field. The builder is nil if since is empty.
func (c *call) earlierFailuresBatch(filter tail.Filter, since string) (func(unreached []string) tail.Batch, error) {
	if since == "" {
		return nil, nil
	}

	reporter := c.app.Stats()
	var err error
	failuresQuery := traffic.Query{Route: filter.Route, Limit: math.MaxInt32}
	if failuresQuery.Namespaces, err = c.visibleNamespaces(filter.Namespace); err != nil {
		return nil, err
	}
	if failuresQuery.From, err = parseTimeOrAge("since", since, time.Now()); err != nil {
		return nil, err
	}
	if filter.Errors {
		failuresQuery.MinStatus = http.StatusInternalServerError
	}

	return func(unreached []string) tail.Batch {
		failures := reporter.Failures(c.r.Context(), failuresQuery)
		slices.Reverse(failures.Events)
		for _, id := range unreached {
			failures.Missing = append(failures.Missing, reporter.Cluster.NameOf(id))
		}
		slices.Sort(failures.Missing)
		return tail.Batch{Events: failures.Events, Since: failures.From, Missing: slices.Compact(failures.Missing)}
	}, nil
}

// checkFilterNamesExist rejects an unknown namespace or route, which would never match an event.
func (c *call) checkFilterNamesExist(f tail.Filter) error {
	return c.db.View(func(r *state.Reader) error {
		if err := checkNamespaceExists(r, f.Namespace); err != nil || f.Route == "" {
			return err
		}

		for route, err := range r.List("route", f.Namespace) {
			if err != nil || (route.Key.Name == f.Route && c.rights.coversNamespace(route.Key.Namespace)) {
				return err
			}
		}
		return errorWithStatus(http.StatusBadRequest, resource.NotFound, "route not found: %s", f.Route)
	})
}
