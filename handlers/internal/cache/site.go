package cache

import (
	"fmt"
	"net/http"
	"slices"
	"sync"

	"github.com/caddyserver/caddy/v2"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/handlers/internal/site"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// lazyPlaceInSite is [site.PlaceFinder] for the directive dgate_cache. It also logs a warning if the site's rules turn
// the cache off.
func (c *Cache) lazyPlaceInSite(ctx caddy.Context) func() *site.Place {
	find := site.PlaceFinder(ctx, c)
	return sync.OnceValue(func() *site.Place {
		place := find()
		if len(place.LaterRules) > 0 {
			rule := place.LaterRules[0]
			c.logger.Warn(
				fmt.Sprintf("dgate_cache runs before %s, so it is bypassed for the URLs that this rule covers: %s",
					rule.Name, rule.Advice("dgate_cache")),
				zap.Strings("hosts", place.Hosts), zap.String("rule", string(lint.SkippedSiteRule)),
			)
		}
		return place
	})
}

// hitWouldSkipSiteRule reports whether a hit would let a request avoid a rule of the site.
func (c *Cache) hitWouldSkipSiteRule(r *http.Request) bool {
	return c.placeInSite != nil &&
		slices.ContainsFunc(c.placeInSite().LaterRules, func(rule site.Rule) bool { return rule.Covers(r) })
}
