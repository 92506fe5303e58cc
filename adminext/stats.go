package adminext

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/lib/duration"
	"github.com/dgate-io/caddy-dgate/internal/lib/timestamp"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Default values of the "limit" query parameter.
const (
	defaultRows     = 20
	defaultFailures = 100
)

// statsQuery runs one kind of statistics query, and returns the data of the response.
type statsQuery func(context.Context, *traffic.Reporter, traffic.Query) (any, error)

// statsEndpoint returns the endpoint for a statistics query. It accepts the query parameters in allowedParams, plus
// namespace, consistency and index.
func statsEndpoint(run statsQuery, allowedParams ...string) methods {
	allowedParams = append(allowedParams, "namespace", "consistency", "index")
	serve := func(c *call) (*reply, error) { return c.serveStats(run, allowedParams) }
	return methods{http.MethodGet: {requiredPermission: permRead, run: serve}}
}

// serveStats runs the request's statistics query on the namespaces that the caller may see.
func (c *call) serveStats(run statsQuery, allowedParams []string) (*reply, error) {
	values := c.r.URL.Query()
	if err := checkStatsParams(values, allowedParams); err != nil {
		return nil, err
	}

	q, err := parseStatsQuery(values, time.Now())
	if err != nil {
		return nil, err
	}
	if q.Namespaces, err = c.visibleNamespaces(values.Get("namespace")); err != nil {
		return nil, err
	}
	q.NodeEvents = c.rights.coversAllNamespaces() // problems of nodes belong to no namespace

	return okReply(run(c.r.Context(), c.app.Stats(), q))
}

// checkStatsParams rejects unknown and repeated query parameters.
func checkStatsParams(values url.Values, allowed []string) error {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if !slices.Contains(allowed, name) {
			return badParam("unknown parameter %q: use %s", name, strings.Join(allowed, ", "))
		}
		if len(values[name]) > 1 {
			return badParam("%s must be given only once", name)
		}
	}
	return nil
}

// visibleNamespaces resolves the "namespace" query parameter to the namespaces that the caller may see. A nil result
// means all namespaces.
func (c *call) visibleNamespaces(namespace string) ([]string, error) {
	switch {
	case namespace != "" && namespace != allNamespaces:
		return []string{namespace}, c.rights.checkNamespace(namespace)
	case c.rights.coversAllNamespaces():
		return nil, nil
	case len(c.rights.Namespaces) == 0: // an empty list must not be mistaken for all namespaces
		return nil, c.rights.checkNamespace(allNamespaces)
	}
	return c.rights.Namespaces, nil
}

func badParam(format string, args ...any) error {
	return resource.Errorf(resource.BadRequest, format, args...)
}

// parseStatsQuery parses the parameters of all statistics endpoints, except for namespace.
func parseStatsQuery(values url.Values, now time.Time) (q traffic.Query, err error) {
	q.Route = values.Get("route")
	q.Service = values.Get("service")
	q.Consumer = values.Get("consumer")
	q.APIKey = values.Get("key")
	q.Module = values.Get("module")
	q.RequestID = values.Get("id")

	defaultSince := "1h"
	if q.RequestID != "" { // a client may report it much later
		defaultSince = "24h"
	}
	if q.From, err = parseTimeOrAge("since", cmp.Or(values.Get("since"), defaultSince), now); err != nil {
		return q, err
	}
	if text := values.Get("until"); text != "" {
		if q.To, err = parseTimeOrAge("until", text, now); err != nil {
			return q, err
		}
		if !q.From.Before(q.To) {
			return q, badParam("since must be before until; its default is %s", defaultSince)
		}
	}

	if text := values.Get("step"); text != "" {
		if q.Step, err = duration.Parse(text); err != nil || q.Step <= 0 || q.Step > traffic.MaxStep {
			return q, badParam("step must be a duration of up to 12h, such as 5m")
		}
	}
	if text := values.Get("limit"); text != "" {
		if q.Limit, err = strconv.Atoi(text); err != nil || q.Limit < 1 || q.Limit > traffic.MaxRows {
			return q, badParam("limit must be a number from 1 to %d", traffic.MaxRows)
		}
	}

	if text := values.Get("status"); text != "" {
		if q.MinStatus, q.MaxStatus, err = parseStatusRange(text); err != nil {
			return q, err
		}
	}

	switch values.Get("sort") {
	case "", "failures":
	case "requests":
		q.ByRequests = true
	default:
		return q, badParam("sort must be failures or requests")
	}
	return q, nil
}

// parseStatusRange returns the lowest and highest status that text selects: a single status, or a class such as 5xx.
func parseStatusRange(text string) (low, high int, err error) {
	lowText, highText := text, text
	if class, ok := strings.CutSuffix(text, "xx"); ok {
		lowText, highText = class+"00", class+"99"
	}

	low, lowErr := strconv.Atoi(lowText)
	high, highErr := strconv.Atoi(highText)
	if lowErr != nil || highErr != nil || low < 100 || high > 999 {
		return 0, 0, badParam("status must be a status such as 429, or a class such as 5xx")
	}
	return low, high, nil
}

// parseTimeOrAge parses a query's time, or a duration such as "15m" that is subtracted from now.
func parseTimeOrAge(name, text string, now time.Time) (time.Time, error) {
	if ago, err := duration.Parse(text); err == nil && ago >= 0 {
		return now.Add(-ago), nil
	}

	t, err := timestamp.Parse(timestamp.RestorePlus(text))
	if err != nil || t.IsZero() {
		return t, badParam(
			"%s must be a duration before now, such as 15m or 24h, or a time such as 2026-01-02T15:04:05Z", name,
		)
	}
	return t, nil
}

// clampToRetention clamps the time range of a query to the retention period.
func clampToRetention(q traffic.Query) traffic.Query {
	now := time.Now()
	clamp := func(t time.Time) time.Time { return now.Add(-min(max(now.Sub(t), 0), traffic.Retention)) }
	q.From = clamp(q.From)
	q.To = clamp(cmp.Or(q.To, now))
	return q
}

func statsSeries(ctx context.Context, r *traffic.Reporter, q traffic.Query) (any, error) {
	if q.Route != "" && q.Service != "" {
		return nil, badParam("give either route or service, not both")
	}
	return r.Series(ctx, clampToRetention(q)), nil
}

func statsRoutes(ctx context.Context, r *traffic.Reporter, q traffic.Query) (any, error) {
	q.Kind = traffic.Route
	q.Limit = cmp.Or(q.Limit, defaultRows)
	return r.Ranking(ctx, clampToRetention(q)), nil
}

func statsServices(ctx context.Context, r *traffic.Reporter, q traffic.Query) (any, error) {
	q.Kind = traffic.Service
	q.Limit = cmp.Or(q.Limit, defaultRows)
	return r.Ranking(ctx, clampToRetention(q)), nil
}

func statsInstances(ctx context.Context, r *traffic.Reporter, q traffic.Query) (any, error) {
	q.ByAddress = true
	return statsServices(ctx, r, q)
}

func statsConsumers(ctx context.Context, r *traffic.Reporter, q traffic.Query) (any, error) {
	return r.Consumers(ctx, clampToRetention(q)), nil
}

func statsKeys(ctx context.Context, r *traffic.Reporter, q traffic.Query) (any, error) {
	return r.Keys(ctx, q)
}

func statsFailures(ctx context.Context, r *traffic.Reporter, q traffic.Query) (any, error) {
	q.Limit = cmp.Or(q.Limit, defaultFailures)
	return r.Failures(ctx, q), nil
}

func statsUpstreams(ctx context.Context, r *traffic.Reporter, q traffic.Query) (any, error) {
	return r.Upstreams(ctx, q), nil
}

func statsCertificates(ctx context.Context, r *traffic.Reporter, q traffic.Query) (any, error) {
	return r.Certificates(ctx, q), nil
}

func statsQuotas(ctx context.Context, r *traffic.Reporter, q traffic.Query) (any, error) {
	q.Limit = cmp.Or(q.Limit, defaultRows)
	return r.Quotas(ctx, q)
}
