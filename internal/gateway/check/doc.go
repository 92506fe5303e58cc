// Package check examines a gateway's table without changing it: it checks changes before they are stored, explains how
// a request is routed, and audits the guards of routes.
//
// # Where to find what
//
// A file's name begins with its subject:
//
//   - The list of all checks of a change: check.go. Finding the resources that it affects: check_gather.go
//   - Hosts that lead to the wrong namespace, competing domains and expired certificates: domain*.go
//   - Requests that move to another route: route_diversions.go
//   - Instances, sticky sessions and identity headers of services: service*.go
//   - Modules that do not compile, and warnings about their hooks and secrets: module*.go
//   - The order and options of steps, and steps that respond before a guard: step*.go
//   - Guards that are missing (denyByDefault), run late or can be avoided: guard*.go
//   - Requests that lose a guard through a change: exposure*.go
//   - Models, prices and token limits: llm*.go
//   - The explain command, which says how a request is routed and why other routes do not match: explain*.go
//   - The audit command, which lists endpoints with their guards: audit.go
//
// Validation of a single resource is in internal/resource, and its warnings are in internal/resource/lint.
package check
