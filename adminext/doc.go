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
// This package is not a public API: only DGate itself should import it, and any release may change it.
//
// # Source files
//
// Mounting the API in Caddy:
//
//   - caddy_admin.go: on Caddy's admin endpoint; caddy_upstreams.go: adding services to /reverse_proxy/upstreams there
//   - caddy_site.go: admitting requests to dgate_admin, and its static tokens
//   - caddy_site_auth.go: which requests need no token; caddy_site_certificates.go: what client certificates prove
//   - caddy_directives.go: the Caddyfile syntax of dgate_admin
//   - caddy_probes.go: the probes for load balancers and for startup. The conditions are in caddymodule/probes.go.
//   - caddy_shutdown.go: how long a request may delay a shutdown
//   - app.go: the interface to the running gateway
//
// What all requests share:
//
//   - handler.go: dispatching a request, and reading one's own writes (?index= and X-DGate-Index)
//   - handler_path.go: splitting the path; handler_endpoints.go: listing all endpoints with their permissions
//   - handler_body.go: the limits on large and slow bodies
//   - handler_preconditions.go: ETag, If-Match and If-None-Match
//   - handler_joining.go: rejecting reads until the node has its cluster's data
//   - handler_reply.go: the JSON envelope; handler_errors.go: the HTTP status of each error, and Retry-After
//   - handler_warnings.go: the parameters strict and ignore, and the warning headers
//
// Access control:
//
//   - access.go: who the caller is, and the author that the history records
//   - access_rights.go: which kinds and namespaces each role may read and change
//   - access_change.go: authorizing an endpoint and each change, and refusing a token that outlives the caller's
//   - access_keys.go: what the keys role may do
//   - access_roles.go: roles from the claims of single sign-on
//   - access_trusted.go: who may download or restore a backup, or read the join token
//
// Resources and changes:
//
//   - resource.go: the reads and writes that both sets of endpoints share; resource_item.go: the item endpoints
//   - resource_documents.go: documents, and private collections; resource_documents_page.go: paging, with its limits
//   - resource_instances.go: registering the instances of a service
//   - resource_unknown_fields.go: warning of unknown fields in a body
//   - change_apply.go: atomic batches and their dry run
//   - change_import.go: uploaded imports, with their limits
//   - change_projects.go: listing projects, comparing files with the store, and finding what to prune
//   - change_history.go: listing the history, revert and rollback
//   - candidate.go: starting, reporting on, promoting and ending rehearsals and canaries
//   - candidate_query.go: their parameters, with defaults and limits. candidate_token.go: those for a canary's token
//   - candidate_canary.go: continuing a rehearsal as a canary, changing a canary's settings, and a candidate's diff
//   - module_testrun.go: trying out a module without storing it; module_schedule.go: listing and running schedules
//   - explain.go: how a request would be routed
//
// The cluster, status and statistics:
//
//   - cluster.go: the endpoints for status, snapshot, join, leave, leadership transfer and recovery
//   - cluster_members.go: listing and removing members, and the fault tolerance
//   - cluster_backup.go: backup and restore, and the warnings before a restore
//   - cluster_drop.go: a restore without what the node cannot decrypt
//   - cluster_advice.go: the advice in "cluster status"; cluster_splitbrain.go: that for split or incompatible members
//   - status_node.go: the table of fixed paths, healthz, readyz, the changelog, the audit and the list of policies
//   - status_service.go: the health of a service's upstreams; status_domain.go: the certificates of a domain
//   - stats.go: statistics queries and their parameters; stats_tail.go: the live stream of events
//   - stats_events.go: the failing tasks and last events in the status
//   - stats_metrics.go: Prometheus metrics, limited to the caller's namespaces
//   - stats_usage.go: one consumer's quotas and LLM tokens; stats_usage_report.go: all consumers' usage, as JSON or CSV
//
// Compatibility and tools:
//
//   - compat_v1.go: the original DGate's resource endpoints; compat_quirks.go: how they differ by kind
//   - compat_raftadmin.go: its /raftadmin/ commands
//   - openapi.go: building the API's description; openapi_operations.go: the entry of each endpoint
//   - console.go: serving the web console
//
// The endpoints only decode, authorize and respond. Changes are validated and committed in internal/change, candidates
// are judged in internal/rollout/candidate, and package caddymodule implements [App].
package adminext
