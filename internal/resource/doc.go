// Package resource defines what DGate stores: the kinds of resources, their fields, and the rules that each resource
// must satisfy on its own.
//
// [AllKinds] is the only list of kinds. Admin routes, CLI nouns, replicated commands, resource files
// and documentation range over it, so a new kind is one file here and one entry in that list.
//
// The package looks at one resource at a time. Whether a reference exists, or a route collides
// with another one, depends on what is stored and is decided by package state; whether a module
// compiles is decided by package js.
//
// # Source files
//
// A file's name begins with its subject:
//
//   - kind: the list of kinds, and their keys and projects; kind_level has the features that need upgraded nodes
//   - namespace, domain, route, service, module, collection, document, secret, consumer, apikey, token: one kind each,
//     with its fields and validation; further files have one topic, such as domain_certificate or route_rewrite
//   - namespace_defaults: the safe defaults
//   - service_proxy: which options of Caddy's reverse_proxy a service may set
//   - apikey_hash: generating and hashing keys and tokens
//   - step: the steps in the field use, and the modules, secrets and services that they name
//   - field: types and checks of fields that several kinds have, such as names, hosts and durations
//   - json: decoding and encoding, and rejecting unknown fields
//   - schema: checking documents and requests against a JSON Schema, at a limited cost
//   - difference: what a plan or the history shows of a change; difference_mask hides credentials there
//   - transaction: entries of the history
//   - errors: error codes, "did you mean" suggestions, and the messages that clients parse
//
// Warnings about valid resources are in package lint, the parser of conditions is in package when, and the schemas for
// editors are in package schemas. Package manifest reads resource files.
package resource
