package offline

import (
	"context"
	"errors"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/handlers"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// app is what the handler of a gateway finds in place of the dgate app.
type app struct{ g *Gateway }

func (a app) Gateway() *gateway.Gateway              { return a.g.node.Gateway }
func (a app) Proxy() *handlers.Proxy                 { return a.g.proxy }
func (a app) Policies() *handlers.Policies           { return a.g.policies }
func (app) Wait(context.Context) error               { return nil }
func (app) GlobalHeaderList() handlers.GlobalHeaders { return nil }
func (app) RequireStore() error                      { return nil }
func (app) PrepareServer(caddy.Context)              {}

// Site is for sites, which there are none of.
func (app) Site(context.Context, []*resource.Module, string, *handlers.Limits) (*script.Site, error) {
	return nil, errors.New("sites are not available here")
}

var _ handlers.App = app{}
