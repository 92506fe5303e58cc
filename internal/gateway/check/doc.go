// Package check examines a gateway's table without changing it: it checks changes before they are stored, explains how
// a request is routed, and audits the guards of routes.
//
// # Where to find what
//
// check.go lists all checks of a change, and check_gather.go finds the resources that it affects.
//
// Domains and services:
//   - domain.go: hosts that lead to the wrong namespace, and patterns and certificates that will not work as intended
//   - domain_ties.go: domains that compete at equal priority. domain_certificates.go: rejecting expired certificates
//   - service.go: services that are left without instances
//   - service_identity.go: steps that read an identity header which is removed, or set one which is replaced
//
// Modules:
//   - module.go: modules that do not compile, or whose hooks do not suit their use
//   - module_warnings.go: hooks that are missing or will not run, Workers as steps, and policies that name a missing
//     service
//   - module_authenticate.go: hooks that are skipped because a module runs only as a step, or only for authenticate
//   - module_editions.go: changed and mixed editions. module_secrets.go: new secrets that top-level code reads
//
// Steps:
//   - step.go: invalid options and conditions of steps, invalid `proxy` objects, and warnings about a list of steps
//   - step_responder.go: steps that respond before a guard
//   - step_oidc_paths.go: callback and logout paths that go to the wrong route. step_plans.go: misspelled plans
//   - step_oidc_scopes.go: steps that share a login session, but ask for different scopes
//   - step_grpcweb.go: grpc-web in front of a service without HTTP/2
//   - step_traits.go: which steps count as guards for denyByDefault
//   - llm.go: warnings about routes with llm. llm_prices.go: models without a price under a cost budget
//   - llm_usage.go: token limits without a step that counts tokens
//
// Guards, which are steps that admit only some clients:
//   - guard_deny.go: routes that denyByDefault would reject
//   - guard_order.go: guards that run too late
//   - guard_subtree.go: open paths below a guarded one. guard_subtree_search.go: the routes that it compares
//   - guard_detours.go: guards and token limits of a service that llm or mirror skips
//
// Requests that lose a guard through a change:
//   - exposure.go: the search and its warnings, also for loosened settings such as denyByDefault and literalPaths
//   - exposure_guards.go: whether a guard is removed or weakened. exposure_inputs.go: by the steps before it
//   - exposure_namespace.go: what a namespace's steps cause on many routes, and is reported once
//   - exposure_routes.go: requests that another route takes over. exposure_head.go: the same for HEAD
//   - exposure_imposed.go: those of them on which the router still imposes their guards
//   - exposure_hosts.go: hosts that move to another namespace
//   - exposure_rewrites.go: rewritten paths that reach what another route guards
//   - exposure_identity.go: identity headers that clients can send once nothing sets them
//   - exposure_canary.go: guards that are lost only in combination with a running canary
//   - exposure_draft.go: a namespace as the change would leave it
//   - route_diversions.go: the list of all requests that move to another route or namespace
//
// Commands:
//   - explain.go: how a request is routed. explain_near.go: why similar routes and domains do not match
//   - explain_canary.go: the canaries that affect a request
//   - audit.go: the endpoints with their guards and levels of access
//   - audit_limitkeys.go: limits by a placeholder that no step sets
//
// Validation of a single resource is in internal/resource, and its warnings are in internal/resource/lint.
package check
