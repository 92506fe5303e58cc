package handlers

import (
	"net/http"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"

	"github.com/dgate-io/caddy-dgate/handlers/internal/egress"
	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/internal/proxy"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy/directives"
)

// This file gives package caddymodule what it needs from the packages below this one, most of which it cannot import.

type (
	// Directives lists the Caddyfile directives that a caddy step may use.
	Directives = directives.Allowlist
	// GlobalHeaders are the headers that every response gets.
	GlobalHeaders = request.GlobalHeaders
	// Once rejects a Caddyfile option that is given twice.
	Once = options.Once
	// Proxy sends requests to the upstreams of services.
	Proxy = proxy.Proxy
)

// NewProxy returns a proxy whose background work ends with ctx.
func NewProxy(ctx caddy.Context, guard egress.Filter) (*Proxy, error) { return proxy.New(ctx, guard) }

// List reads one or more Caddyfile arguments, ignoring unquoted commas between them.
func List(d *caddyfile.Dispenser) ([]string, error) { return options.List(d) }

// ParseGlobalHeaders parses the option global_headers.
func ParseGlobalHeaders(h http.Header) (GlobalHeaders, error) { return request.ParseGlobalHeaders(h) }

// CheckGlobalHeader checks a header of the option global_headers before its placeholders are expanded.
func CheckGlobalHeader(name string, values ...string) error {
	return request.CheckGlobalHeader(name, values...)
}
