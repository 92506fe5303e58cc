// Package check examines a gateway's table without changing it: it checks changes before they are stored, explains how
// a request is routed, and audits the guards of routes.
//
// # Source files
//
// A file's name begins with its subject:
//
//   - check: the check of a change, and finding what it affects
//   - domain: hosts, priorities and certificates
//   - route: requests that move to another route
//   - service: instances, affinity and identity headers
//   - module: compiling modules, and their hooks and secrets
//   - step: the order and options of steps
//   - guard: guards that are missing, run late or can be avoided
//   - exposure: requests that lose a guard through a change
//   - llm: models, prices and token limits
//   - explain: how a request is routed
//   - audit: the list of endpoints with their guards
package check
