// Package adminext is the admin API of DGate: one [http.Handler] for everything under /dgate/.
//
// Two kinds of endpoints show the same resources. Those of the original DGate, under /dgate/api/v1/<kind>, keep its
// envelopes, texts and statuses, so that its clients and scripts work unchanged. The item endpoints, one path per
// resource, are what new clients use: they have versions, preconditions and plain statuses.
//
// [Admin] mounts it on Caddy's admin endpoint, which is local, and [Site] on a site, where it can require a token.
// The package does no other authentication. Each endpoint declares the permission that it requires; see [Needs]. The
// package stores nothing. It treats all kinds alike, except for the original's deviations (quirks.go), documents
// (documents.go) and permissions (accessrights.go).
package adminext
