package adminext

import (
	"bytes"
	"encoding/json"
	"maps"
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

const upstreamsPath = "/reverse_proxy/upstreams"

// upstreamStatus is an entry of Caddy's list of upstreams.
type upstreamStatus struct {
	Address  string `json:"address"`
	Requests int    `json:"num_requests"`
	Fails    int    `json:"fails"`
}

// upstreamsRoutes returns a route that adds the upstreams of DGate services to Caddy's /reverse_proxy/upstreams. The
// route's pattern includes a method, so it takes precedence over Caddy's own route.
//
// Caddy does not list these upstreams because services keep separate counters. With shared counters, a service and a
// reverse_proxy could mark each other's upstreams as unhealthy.
func upstreamsRoutes() []caddy.AdminRoute {
	info, err := caddy.GetModule("admin.api.reverse_proxy")
	if err != nil {
		return nil
	}

	router, _ := info.New().(caddy.AdminRouter)
	for _, route := range router.Routes() {
		if route.Pattern == upstreamsPath {
			return []caddy.AdminRoute{{
				Pattern: "GET " + upstreamsPath,
				Handler: caddy.AdminHandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
					return serveUpstreams(w, r, route.Handler)
				}),
			}}
		}
	}
	return nil
}

// serveUpstreams responds with the list of Caddy's own handler, merged with the upstreams of DGate's services.
func serveUpstreams(w http.ResponseWriter, r *http.Request, caddyHandler caddy.AdminHandler) error {
	var body bytes.Buffer
	recorder := &httpwriter.Recorder{Discard: httpwriter.Discard(w.Header()), Body: &body}
	if err := caddyHandler.ServeHTTP(recorder, r); err != nil {
		return err
	}

	var list []upstreamStatus
	if err := json.Unmarshal(body.Bytes(), &list); err != nil {
		return err
	}
	// Caddy's proxies know DGate's services only by one dummy address, which is not a real upstream.
	list = slices.DeleteFunc(list, func(up upstreamStatus) bool { return up.Address == upstream.PlaceholderAddress })

	// Add the counters to the addresses that Caddy has listed, and then append the other addresses.
	serviceCounters := serviceUpstreams()
	for i, up := range list {
		list[i].Requests += serviceCounters[up.Address].Requests
		list[i].Fails += serviceCounters[up.Address].Fails
		delete(serviceCounters, up.Address)
	}
	for _, address := range slices.Sorted(maps.Keys(serviceCounters)) {
		list = append(list, serviceCounters[address])
	}

	return json.NewEncoder(w).Encode(list)
}

// serviceUpstreams sums the counters of all services by address.
func serviceUpstreams() map[string]upstreamStatus {
	all := map[string]upstreamStatus{}
	active := caddy.ActiveContext()
	if active.Context == nil {
		return all
	}

	found, _ := active.AppIfConfigured("dgate")
	if app, ok := found.(App); ok { // found is nil without a dgate app
		for up := range app.Gateway().Addresses() {
			sum := all[up.Address]
			all[up.Address] = upstreamStatus{
				Address:  up.Address,
				Requests: sum.Requests + up.Requests,
				Fails:    sum.Fails + up.Counted, // the failures that passive health checks remember
			}
		}
	}
	return all
}
