// Package dgate is the import path of the DGate plugin for Caddy. In a clone of the repository:
//
//	xcaddy build --with github.com/dgate-io/caddy-dgate@v0.0.0=.
//
// It has no code of its own; importing it registers the Caddy modules of package caddymodule
// and of the packages below that.
package dgate

import _ "github.com/dgate-io/caddy-dgate/caddymodule"
