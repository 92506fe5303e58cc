package handlers

import (
	"fmt"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/handlers/internal/site"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

func serversOf(ctx caddy.Context) map[string]*caddyhttp.Server {
	found, _ := ctx.AppIfConfigured("http") // without it, there are no sites
	if app, ok := found.(*caddyhttp.App); ok {
		return app.Servers
	}
	return nil
}

// unreachableSites returns the hosts and addresses of the sites in which no request reaches the directive dgate.
// All servers must be provisioned.
func unreachableSites(ctx caddy.Context) (sites []string) {
	for _, server := range serversOf(ctx) {
		for _, place := range site.FindPlaces(server, isGateway) {
			if place.Unreachable {
				sites = append(sites, strings.Join(slices.Concat(place.Hosts, server.Listen), " "))
			}
		}
	}
	return sites
}

// WarnOfSkippedRules logs the access rules of sites that run too late for dgate_js, and the sites in
// which no request reaches dgate. The dgate app calls it when all servers are provisioned.
func WarnOfSkippedRules(ctx caddy.Context, logger *zap.Logger) {
	for _, name := range unreachableSites(ctx) {
		logger.Warn(
			"dgate and its guards never run, because a directive such as handle or respond gets every request first: "+
				"move dgate into that block, or give it its own, as in handle /api/* { dgate }",
			zap.String("site", name), zap.String("rule", string(lint.UnreachableDirective)),
		)
	}

	for _, server := range serversOf(ctx) {
		warnOfLateRules(server, logger)
	}
}

// warnOfLateRules logs, for each place in a server's sites where dgate_js occurs, the first access rule that runs too
// late to protect it.
func warnOfLateRules(server *caddyhttp.Server, logger *zap.Logger) {
	const directive = "dgate_js"
	isDirective := func(h caddyhttp.MiddlewareHandler) bool { return caddy.GetModuleName(h) == directive }
	// A later rule that matches on a header may well be meant for a header that the script sets.
	mayBeMeantToProtect := func(rule site.Rule) bool { return rule.Reads&(policyinfo.Client|policyinfo.User) != 0 }

	for _, place := range site.FindPlaces(server, isDirective) {
		i := slices.IndexFunc(place.LaterRules, mayBeMeantToProtect)
		if i < 0 {
			continue
		}

		rule := place.LaterRules[i]
		advice := rule.Advice(directive)
		logger.Warn(
			fmt.Sprintf("%s runs before %s, which does not protect it: %s", directive, rule.Name, advice),
			zap.Strings("listen", server.Listen),
			zap.Strings("hosts", place.Hosts),
			zap.String("rule", string(lint.SkippedSiteRule)),
		)
	}
}
