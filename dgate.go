// Package dgate is the import path of the DGate plugin for Caddy. In a clone of the repository:
//
//	xcaddy build --with github.com/dgate-io/caddy-dgate@v0.0.0=.
//
// It has no code of its own; importing it registers the Caddy modules of package caddymodule
// and of the packages below that.
//
// The only other packages for use outside this module are handlers/policy and handlers/policy/policytest, with which
// you can write and test a policy.
package dgate

import _ "github.com/dgate-io/caddy-dgate/caddymodule"
