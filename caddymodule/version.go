package caddymodule

import (
	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/version"
)

// Make `caddy version` print Caddy's version and then DGate's. Caddy prepends CustomVersion to that output. As long as
// Caddy knows its own version, it uses CustomVersion for nothing else.
func init() {
	simple, _ := caddy.Version()
	if caddy.CustomVersion == "" && simple != "unknown" {
		caddy.CustomVersion = simple + " with dgate " + version.Get().String() + "; caddy"
	}
}
