// Package domaintls provides the domain lookups for TLS: which names may get a certificate, which custom certificate
// a name has, and which names must no longer be served. Lookups use an in-memory table and never block a handshake;
// [Directory.Update] keeps the table in sync with the stored domains.
//
// It also limits issuance (see [Limiter]) and records its results (see [Log]).
//
// The package does not obtain or store certificates, and depends on neither Caddy nor the store.
//
// # Source files
//
//   - directory.go: following the stored domains, and whether one allows an automatic certificate for a name
//   - table.go: which domain and which custom certificate win when several match a name
//   - seen.go: remembering the hosts for which a domain has provided a certificate
//   - limiter.go: counting orders against the limits, whose defaults are in caddymodule/internal/certs/options.go
//   - log.go: the results of issuance, and the delays of the backoff after a failure
//   - scope.go: which other names a CA's rate limit puts into backoff
package domaintls
