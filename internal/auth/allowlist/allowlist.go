// Package allowlist tells the admin API that a directive of its site has found a request's client in a list of those
// whom it admits, such as the ranges of dgate_ip or the claims of dgate_oidc.
package allowlist

import (
	"context"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

const variable = "dgate.allowlisted"

// match is the value of the variable. No configuration can produce this type, so a vars handler cannot forge it.
type match struct{}

// RecordMatch notes that the client of a request is in an allowlist.
func RecordMatch(ctx context.Context) { caddyhttp.SetVar(ctx, variable, match{}) }

// HasMatched reports whether [RecordMatch] has been called for a request.
func HasMatched(ctx context.Context) bool { return caddyhttp.GetVar(ctx, variable) == match{} }
