package caddymodule

import (
	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/version"
)

// Make `caddy version` print both versions, with Caddy's first as usual. Caddy prepends CustomVersion to its own
// output, and uses it for nothing else when it knows its version.
func init() {
	simple, _ := caddy.Version()
	if caddy.CustomVersion == "" && simple != "unknown" {
		caddy.CustomVersion = simple + " with dgate " + version.Get().String() + "; caddy"
	}
}
