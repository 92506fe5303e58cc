// Package policyinfo describes the registered policies to packages that do not link Caddy: the admin API, the
// console, the routing table and the store.
//
//   - policyinfo.go: the registered policies and their documentation
//   - traits.go: classifying a step, such as whether it is a guard
//   - access.go: whether a change to a guard's options admits more clients
//   - reads.go: which parts of a request a condition or a policy reads
//   - placeholders.go: the names of placeholders, and their Caddyfile shorthands
//   - handlers.go: the optional interfaces of built-in policies' handlers
package policyinfo

import (
	_ "embed"
	"encoding/json"
	"slices"
	"strings"
)

// generated documents the built-in policies. internal/gen writes it from the comments of their structs.
//
//go:embed policies.json
var generated []byte

// Entry is a registered policy.
type Entry struct {
	Policy
	Counters []Counter
	// Traits classifies a step of the policy with the given options.
	Traits func(options json.RawMessage) Traits
}

// Authenticate is the name of the policy that runs a module's hook authenticate.
const Authenticate = "authenticate"

// BasicAuth is the name of the policy that checks passwords against an htpasswd file.
const BasicAuth = "basic-auth"

// WebSocket is the name of the policy that runs a module's hooks clientMessage and upstreamMessage.
const WebSocket = "websocket"

// Counter is a metric that a policy declares.
type Counter struct{ Name, Help, Label string }

var registry = map[string]Entry{}

// Register adds a policy. It must be called during initialization.
func Register(e Entry) { registry[e.Name] = e }

// List returns all policies, sorted by name.
func List() ([]Policy, error) {
	var all []Policy
	err := json.Unmarshal(generated, &all)

	for name, e := range registry {
		if !slices.ContainsFunc(all, func(p Policy) bool { return p.Name == name }) {
			all = append(all, e.Policy)
		}
	}

	slices.SortFunc(all, func(a, b Policy) int { return strings.Compare(a.Name, b.Name) })
	return all, err
}

// Counters returns the metrics of all policies.
func Counters() (all []Counter) {
	for _, e := range registry {
		all = append(all, e.Counters...)
	}
	return all
}

// Policy describes a policy.
type Policy struct {
	Name    string   `json:"name"`
	Help    string   `json:"help"`
	Example string   `json:"example"` // a step in YAML
	Options []Option `json:"options"`
	// TakesString is true if a step has a string in place of options.
	TakesString bool `json:"takesString,omitempty"`
}

// Option describes an option of a policy.
type Option struct {
	Name     string `json:"name"`
	Type     string `json:"type"` // in words, such as "string, or list of string"
	Required bool   `json:"required,omitempty"`
	Default  string `json:"default,omitempty"` // in words
	Help     string `json:"help"`
}
