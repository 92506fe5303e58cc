// Package resource defines what DGate stores: the kinds of resources, their fields, and the rules that each resource
// must satisfy on its own.
//
// [All] is the only list of kinds. Admin routes, CLI nouns, replicated commands, resource files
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
//   - kind: the list of kinds, and what they share
//   - namespace, domain, route, service, module, collection, document, secret, consumer, apikey, token: one kind each
//   - step: the steps in the field use
//   - field: types and checks of fields that several kinds have
//   - json: decoding and encoding
//   - schema: JSON Schema for documents and requests
//   - difference: comparing resources without showing credentials
//   - transaction: entries of the history
//   - errors: error codes, suggestions, and the messages that clients parse
package resource
