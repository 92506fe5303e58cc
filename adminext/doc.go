// Package adminext is the admin API of DGate: one [http.Handler] for everything under /dgate/.
//
// Two sets of endpoints expose the same resources. The v1 endpoints, under /dgate/api/v1/<kind>, keep the envelopes,
// messages and status codes of the original DGate, so that its clients and scripts work unchanged. New clients use the
// item endpoints, which have one path per resource, versions, preconditions and conventional status codes.
//
// [Admin] mounts the API on Caddy's local admin endpoint. [Site] mounts it on a site, and can require a token. The
// package does no other authentication. Each endpoint declares the permission that it requires; see [Needs]. The
// package stores nothing. It treats all resource kinds alike, except for the original DGate's quirks
// (compat_quirks.go), documents (resource_documents.go) and permissions (access_rights.go).
//
// # Source files
//
// A file's name begins with its subject:
//
//   - caddy: the Caddy modules and their Caddyfile syntax. caddy_site.go admits requests to dgate_admin and warns if it
//     is open to everyone, and caddy_probes.go has the probes for load balancers.
//   - app: the interface to the running gateway
//   - handler: routing, and what all requests and responses share
//   - access: who the caller is (access.go), what roles allow (access_rights.go, access_change.go), roles from single
//     sign-on (access_roles.go), and who may download a backup or the join token (access_trusted.go)
//   - resource: reading and writing resources
//   - change: apply and its dry run, uploaded imports, projects and pruning, and the history with revert and rollback
//   - candidate: starting, reporting on, promoting and ending rehearsals and canaries
//   - cluster: joining and removing members, backup and restore, and the advice in "cluster status" (cluster_advice.go)
//   - status: the health of the node, services and domains
//   - stats: statistics, metrics, events and usage
//   - module: running a module on demand
//   - explain: how a request would be routed
//   - compat: the original DGate's API, and older clients
//   - openapi: the API's description
//   - console: the web console
//
// The endpoints only decode, authorize and respond. Changes are validated and committed in internal/change, candidates
// are judged in internal/rollout/candidate, and package caddymodule implements [App].
package adminext
