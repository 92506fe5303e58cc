// Package allowlist lets a directive tell the admin API of its site that it has found a request's client in a list of
// those whom it admits, such as the ranges of dgate_ip or the claims of dgate_oidc.
package allowlist

// Variable is the name of the request's variable in Caddy that the directive sets to [Match].
const Variable = "dgate.allowlisted"

// Match is the value of [Variable]. No configuration can produce this type, so a vars handler cannot forge it.
type Match struct{}
