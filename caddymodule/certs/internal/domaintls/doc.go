// Package domaintls provides the domain lookups for TLS: which names may get a certificate, which custom certificate
// a name has, and which names must no longer be served. Lookups use an in-memory table and never block a handshake;
// [Directory.Update] keeps the table in sync with the stored domains.
//
// It also limits issuance (see [Limiter]) and records its results (see [Log]).
//
// The package does not obtain or store certificates, and depends on neither Caddy nor the store.
package domaintls
