// Package adminext is the admin API of DGate: one [http.Handler] for everything under /dgate/.
//
// Two sets of endpoints expose the same resources. The v1 endpoints, under /dgate/api/v1/<kind>, keep the envelopes,
// messages and status codes of the original DGate, so that its clients and scripts work unchanged. New clients use the
// item endpoints, which have one path per resource, versions, preconditions and conventional status codes.
//
// [Admin] mounts the API on Caddy's local admin endpoint. [Site] mounts it on a site, and can require a token. The
// package does no other authentication. Each endpoint declares the permission that it requires; see [Needs]. The
// package stores nothing. It treats all resource kinds alike, except for the original DGate's quirks (quirks.go),
// documents (documents.go) and permissions (accessrights.go).
package adminext
