package caddymodule

import (
	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/version"
)

// init adds DGate's version to the output of `caddy version`, which begins with caddy.CustomVersion. If Caddy does
// not know its own version, it also uses CustomVersion elsewhere, so init leaves the variable alone in that case.
func init() {
	simple, _ := caddy.Version()
	if caddy.CustomVersion == "" && simple != "unknown" {
		caddy.CustomVersion = simple + " with dgate " + version.Get().String() + "; caddy"
	}
}
