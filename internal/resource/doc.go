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
// Each kind has a file with its fields, their limits and its validation: namespace, domain, route, service, module,
// collection, document, secret, consumer, apikey and token (with the roles). Further files begin with their subject.
//
// Parts of one kind:
//
//   - namespace_defaults: the safe defaults
//   - domain_certificate: checking a certificate against its private key and the domain's patterns
//   - route_pattern: the syntax of paths, and which patterns are equivalent
//   - route_hosts, route_methods, route_rewrite, route_split: the field of that name, with its limits
//   - route_preserve_host: telling a route that sets preserveHost from one that inherits it
//   - service_proxy: which options of Caddy's reverse_proxy a service may set, and the sticky cookie's name
//   - service_auth: the credential and the client certificate that a service presents to its upstream
//   - service_identity: the field identityHeaders
//   - service_altnames: the field subjectAltNames
//   - service_window: the field http2Window
//   - service_discovery, service_instances, service_socket: validating discovery, lists of instances and Unix sockets
//   - module_limits: validating a module's field limits; the defaults are in js/limits.go
//   - document_increment: adding to the numbers in a document
//   - apikey_hash: generating and hashing keys and tokens, and how long a given one must be
//
// What several kinds share:
//
//   - kind: the list of kinds, and the order in which a large change sends them; kind_key: the fields that identify one
//   - kind_level: the features that need upgraded nodes
//   - kind_project: the identity of a project, and how a resource records its project
//   - step: parsing and limiting the field use, and the secrets and services that steps name; step_modules: their
//     modules
//   - field_names: valid names and tags; field_host: host patterns; field_time: times and durations
//   - field_regexp: the size limits of regular expressions
//   - field_unexpanded: recognizing a credential that is only a reference, such as $TOKEN
//   - field_checks: the default size limit of a resource, and small shared checks
//   - json: the limits of nesting and numbers; json_canonical: the form in which JSON is stored
//   - json_decode: decoding a resource, and rejecting wrong types and unknown fields
//   - json_unknown_fields: listing the fields that lenient decoding ignores
//
// JSON Schema:
//
//   - schema: compiling a collection's schema, and checking documents; its size limit is in collection
//   - schema_request: checking parts of requests, and patterns in ECMAScript syntax
//   - schema_budget: stopping a validation that takes too much work
//   - schema_errors: how many errors are reported; schema_messages: their wording
//
// Plans, history and errors:
//
//   - difference: which changed fields a plan or the history shows; difference_details: changes within JSON fields
//   - difference_mask: hiding values that look like credentials there
//   - difference_mask_template: hiding values that came from variables
//   - transaction: entries of the history
//   - errors: error codes; problem: the parts of a rejection; errors_text: the messages that clients parse
//   - errors_suggest: "did you mean" for a typo; errors_field_hint: for a misplaced field, or another gateway's name
//
// Warnings about valid resources are in package lint, the parser of conditions is in package when, and the schemas for
// editors are in package schemas. Package manifest reads resource files.
package resource
