package handlers

import (
	"context"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"

	"github.com/dgate-io/caddy-dgate/handlers/internal/site"
)

// A site's own handlers can reach the application of a guarded route: a reverse_proxy beside dgate, or a standby in
// handle_errors. A directive cannot add handlers to other blocks, so DGate wraps those handlers once Caddy has
// provisioned them. That also covers configurations in JSON.

// startupWait is how long after a start the requests of a site's own proxies wait for the routes.
const startupWait = 3 * time.Second

// serverGuards has, for each server with a dgate handler, a function that wraps its handlers on the first call.
var serverGuards sync.Map //nolint:gochecknoglobals // the entries end with their configurations

// prepareSiteGuards arranges for the handlers of a server to be wrapped before they serve.
func prepareSiteGuards(ctx caddy.Context, server *caddyhttp.Server) {
	guard := sync.OnceFunc(func() { guardServer(ctx, server) })
	if _, isPrepared := serverGuards.LoadOrStore(server, guard); isPrepared {
		return
	}
	context.AfterFunc(ctx, func() { serverGuards.Delete(server) })

	// Caddy starts its apps in any order, so a connection may come before [GuardSites] is called.
	server.RegisterConnContext(func(ctx context.Context, _ net.Conn) context.Context {
		guard()
		return ctx
	})
}

// GuardSites keeps the proxies and error routes of all sites with dgate from serving requests that avoid a guard. The
// dgate app calls it when all servers are provisioned.
func GuardSites(ctx caddy.Context) {
	for _, server := range serversOf(ctx) {
		if guard, ok := serverGuards.Load(server); ok {
			guard.(func())()
		}
	}
}

// guardedSite is a site with what the checks of its proxies need.
type guardedSite struct {
	*site.Site
	gateways  []*Gateway // one for each way of selecting the namespace; nil if the site has no dgate
	spellings *site.Spellings
}

func newGuardedSite(s *site.Site) *guardedSite {
	guarded := &guardedSite{Site: s}
	for _, handler := range s.Handlers() {
		h, ok := handler.(*Gateway)
		if ok && !slices.ContainsFunc(guarded.gateways, h.selectsLike) {
			guarded.gateways = append(guarded.gateways, h)
		}
	}

	if guarded.gateways != nil {
		guarded.spellings = site.NewSpellings(s, hasFallthrough)
	}
	return guarded
}

// guardServer wraps the proxies and the error routes of a server.
func guardServer(ctx caddy.Context, server *caddyhttp.Server) {
	starting, endWait := context.WithCancel(ctx)
	time.AfterFunc(startupWait, endWait)

	// Sites can share a proxy through a named route, so each proxy gets one check, which knows all its sites.
	checks := map[*reverseproxy.Handler]*proxyCheck{}
	slots := map[*proxyCheck]site.Slot{}
	add := func(slot site.Slot, place func() *site.Place, sites ...*guardedSite) {
		proxy := site.AsProxy(slot.Handler)
		if proxy == nil {
			return
		}
		if checks[proxy] == nil {
			checks[proxy] = &proxyCheck{
				applications: newApplications(proxy),
				bypasses:     map[*guardedSite]*bypassCheck{},
				placeInSite:  place,
				starting:     starting,
			}
			slots[checks[proxy]] = slot
		}

		check := checks[proxy]
		check.sites = append(check.sites, sites...)
		for _, s := range sites {
			if s.gateways != nil {
				check.bypasses[s] = newBypassCheck(s, proxy, check.applications)
			}
		}
	}

	var sites []*guardedSite
	for _, s := range site.Sites(server) {
		guarded := newGuardedSite(s)
		sites = append(sites, guarded)
		for _, slot := range s.Slots() {
			add(slot, site.PlaceFinder(ctx, slot.Handler), guarded)
		}
		if guarded.gateways != nil {
			site.NoteConstantRewrites(s.Slots())
		}
	}
	site.NoteConstantRewrites(site.ErrorSlots(server))
	for _, slot := range site.ErrorSlots(server) {
		add(slot, nil, sites...) // nil: it has no place among the ordinary routes
	}

	hasGateway := func(s *guardedSite) bool { return s.gateways != nil }
	for check, slot := range slots {
		if slices.ContainsFunc(check.sites, hasGateway) {
			slot.Wrap(check.serve)
		}
	}
	site.KeepToErrorPages(server, func(r *http.Request) bool { return verdictOf(r) == refused })
}
