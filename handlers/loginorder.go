package handlers

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/handlers/internal/site"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// An order line such as "order authorize before reverse_proxy" puts a login after dgate. The requests that the login
// was written for would skip it, so they fail.

// nonLoginDirectives are the directives at the end of Caddy's own order.
var nonLoginDirectives = []string{
	"invoke", "handle", "handle_path", "route", "abort", "error", "copy_response", "respond", "metrics",
	"reverse_proxy", "php_fastcgi", "file_server", "acme_server",
}

// possibleLoginsAfterDGate returns the directives that follow dgate in an order, and that may be logins.
func possibleLoginsAfterDGate(order []string) []string {
	var later []string
	for _, directive := range order[slices.Index(order, "dgate")+1:] {
		if !slices.Contains(nonLoginDirectives, directive) {
			later = append(later, directive)
		}
	}
	return later
}

// prepareLateLogins lets the handler find the logins that an order line puts after it in a server.
// With fallthrough there are none, because a later login may be meant for what falls through.
func (h *Gateway) prepareLateLogins(server *caddyhttp.Server) {
	if len(h.OrderedBefore) > 0 && !h.Fallthrough {
		h.lateLogins = sync.OnceValue(func() []site.LateLogin { return site.LateLogins(server, h, h.OrderedBefore) })
	}
}

// checkLateLogins returns a 503 error if a request would skip a login that was written for it.
func (h *Gateway) checkLateLogins(r *http.Request) error {
	if h.lateLogins == nil {
		return nil
	}
	for _, login := range h.lateLogins() {
		if login.Covers(r) {
			return httpmsg.Errorf(http.StatusServiceUnavailable, "%s", h.describeLateLogin(login))
		}
	}
	return nil
}

// describeLateLogin returns the problem with a late login, and its correction.
func (h *Gateway) describeLateLogin(login site.LateLogin) string {
	directive := login.Directive
	if directive == "" { // that of a plugin, which is one of these
		directive = strings.Join(h.OrderedBefore, " or ")
	}

	correction := `write "before dgate" in the order line of that login`
	if !strings.Contains(directive, " ") {
		correction = fmt.Sprintf(`write "order %s before dgate"`, directive)
	}
	return fmt.Sprintf(
		"an order line puts the login %s after dgate, so the routes that would skip it respond with 503: %s. "+
			"If the login is for other requests, exclude those of dgate from its matcher",
		directive, correction,
	)
}

// describeIfLateLogin describes a directive that dgate hides, if that is a late login. Otherwise it returns "".
func describeIfLateLogin(s *site.Site, hidden *site.Hidden) string {
	h := hidden.Gateway.(*Gateway)
	if h.lateLogins == nil {
		return ""
	}
	for _, login := range h.lateLogins() {
		if login.Handler == hidden.Handler {
			return fmt.Sprintf("on the site %s, %s", s.Name, h.describeLateLogin(login))
		}
	}
	return ""
}

// FindLateLogins returns a message for each login that closes routes, because an order line puts it after dgate. config
// is Caddy's JSON, as adapted from a Caddyfile. No handler is provisioned.
func FindLateLogins(ctx context.Context, config []byte) (messages []string, _ error) {
	var servers map[string]*caddyhttp.Server
	if raw := gjson.GetBytes(config, "apps.http.servers"); raw.Exists() {
		if err := json.Unmarshal([]byte(raw.Raw), &servers); err != nil {
			return nil, err
		}
	}

	moduleCtx, cancel := caddy.NewContext(caddy.Context{Context: ctx})
	defer cancel()

	for _, name := range slices.Sorted(maps.Keys(servers)) {
		server := servers[name]
		if err := site.LoadOutline(moduleCtx, server); err != nil {
			return nil, err
		}
		for _, s := range site.Sites(server) {
			messages = append(messages, lateLoginsOfSite(server, s)...)
		}
	}
	return messages, nil
}

// lateLoginsOfSite is [FindLateLogins] for one site of a server.
func lateLoginsOfSite(server *caddyhttp.Server, s *site.Site) (messages []string) {
	for _, handler := range s.Handlers() {
		if h, ok := handler.(*Gateway); ok {
			h.prepareLateLogins(server)
		}
	}

	for _, hidden := range s.FindHidden(hasFallthrough) {
		if message := describeIfLateLogin(s, hidden); message != "" && !slices.Contains(messages, message) {
			messages = append(messages, message)
		}
	}
	return messages
}
