// Package kong converts a declarative configuration of Kong Gateway or decK to resources.
//
// The conversion fails closed. A setting that may restrict access and has no equivalent makes its routes respond 501,
// and everything that is not converted is a [Finding] with its line. No finding or error contains a configured value
// that could be a credential.
//
// [Convert] in kong.go runs the stages in order. Reading:
//
//   - files.go: combining several files, and applying decK's defaults; object.go: reading typed fields from YAML
//   - variables.go: environment variables and decK's templates
//   - entities.go: loading routes and plugins, and resolving references
//   - fields.go: Kong's schema, with what the conversion does with each field; checkfields.go reports by that table
//
// Services and consumers:
//
//   - service.go: URLs, retries, timeouts and TLS
//   - upstream.go: targets, load balancing and health checks
//   - consumers.go: consumers, their API keys, and groups as tags
//   - workspace.go: refusing to mix workspaces in a namespace
//   - project.go: the names of consumers and keys in a project, and refusing unexpanded references as credentials
//
// Plugins:
//
//   - chain.go: which plugins apply to a route, their order, unsupported ones, and routes that require HTTPS
//   - auth.go: key-auth, acl, anonymous consumers, and several methods on one route
//   - basicauth.go, jwt.go, cors.go, cache.go: basic-auth, jwt, cors and proxy-cache
//   - plugins.go: rate-limiting, ip-restriction, request-size-limiting, request-termination, redirect, correlation-id
//     and plugins that run Lua functions
//   - transformers.go: request-transformer and response-transformer
//   - module.go: the TypeScript module for a request-transformer that needs one, and its Lua templates
//   - headers.go: the X-Forwarded-* and consumer headers that Kong sets
//   - steps.go: helpers that build steps and conditions
//
// Routes and output:
//
//   - match.go: methods, hosts, headers and SNIs, and the rank of a match in Kong's router
//   - path.go: prefixes and regular expressions as path patterns
//   - expression.go: routes of the expressions router
//   - priority.go: making overlapping routes win in Kong's order
//   - route.go: building the routes, stripping and replacing paths, and the step that responds 501
//   - write.go: the resource file, and the files for secrets
package kong
