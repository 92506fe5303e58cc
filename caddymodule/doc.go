// Package caddymodule integrates DGate with Caddy's configuration. It registers the dgate app, its global option
// block, and the `caddy dgate` command. Routing, scripts and storage are implemented in the packages that it
// imports.
//
// This package is not a public API: only DGate itself should import it, and any release may change it.
//
// # Source files
//
// Options:
//
//   - app.go: the app's options and its life cycle in Caddy
//   - caddyfile.go: parsing the global option block, and which options may be repeated
//   - options.go: validating tags, env, global_headers and DNS resolvers
//   - hosts.go: allowed_domains and the default namespace
//   - limits.go: the limits of modules and their maximums, the fetch option, and the garbage collector's ballast
//   - sockets.go: which Unix sockets services may use
//   - backup.go: the backup option, with its default interval and retention
//   - encryption.go: encryption_key, the warning of an unused DGATE_ENCRYPTION_KEY, and provisioning the cluster option
//
// Resource files:
//
//   - resources.go: applying the files at a start or reload, and what happens if they conflict with the store
//   - validate.go: checking them for `caddy validate` and `caddy dgate check`
//   - firstload.go: when the requests that were held back for the files are released
//   - bundles.go: caching the files' bundled modules
//
// What the admin API calls:
//
//   - probes.go: when a node is ready for writes, for traffic, and for the next step of a rolling restart
//   - admin.go: the node's status, and methods that only delegate to other packages
//   - operations.go: cluster operations, the member list and the join token
//   - health.go: the health of upstreams, and which problems are listed
//   - logins.go: how oidc in a site gets the key for its cookies, and reaches the leader for a renewal
//   - usage.go: the quota usage of consumers
//
// version.go extends the output of `caddy version`.
//
// # Subpackages
//
// Package command has `caddy dgate check`, `dev`, `init` and `test`. The others are in the folder internal:
//
//   - node: what survives a reload, and its background work, such as canaries, schedules and backups
//   - certs and storage: the certificates of domains, and Caddy's storage for them
//   - cluster: the cluster option. Joining and replication are in package raftstorage.
//   - offline, moduletest and scratch: an in-memory gateway, and the tests and trial runs of modules that use it
//   - adminguard: keeping scripts and services away from Caddy's admin endpoint
//   - private: reading unexported fields of Caddy
package caddymodule
