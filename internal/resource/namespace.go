package resource

import (
	"encoding/json"
	"errors"
)

var namespaceKind = Kind{
	Name:           "namespace",
	Plural:         "namespaces",
	Aliases:        []string{"ns"},
	Scope:          Global,
	AffectsRouting: true,
	MaxBody:        defaultMaxBody,
	Help:           "A scope for resource names; each request is routed within one namespace.",
	New:            func() Object { return new(Namespace) },
	Examples: map[string][]string{
		"create": {"shop --safe-defaults tags=eu"},
		"set":    {"default --safe-defaults", "shop tags=eu,us"},
	},
	Stage: StageFirst,
}

// ErrorsJSON is the value of [Namespace.Errors] for problem details (RFC 9457).
const ErrorsJSON = "json"

// Namespace separates the resources of one tenant or product from those of others.
// Its fields are described by their help tags.
type Namespace struct {
	Name          string          `json:"name" dgate:"required" help:"Name of the namespace."`
	Tags          []string        `json:"tags,omitempty" help:"Free-form labels, visible to modules."`
	DenyByDefault bool            `json:"denyByDefault,omitempty" help:"Respond with 403 unless a guard has accepted the request or its route is public."`
	PreserveHost  Toggle          `json:"preserveHost,omitzero" help:"Send the client's Host header to upstreams that do not use TLS, as reverse_proxy does. A service or route can override it."`
	Errors        string          `json:"errors,omitempty" dgate:"choices=json" label:"Error format" help:"Set to json to send the gateway's own errors as application/problem+json. Otherwise, Caddy's handle_errors responds."`
	Use           json.RawMessage `json:"use,omitempty" dgate:"quiet" label:"Policies" help:"Policies and modules (middleware) applied to requests, in order: first the namespace's, then the route's, then the service's."`
	Meta          `json:"-"`
}

// Key implements [Object].
func (n *Namespace) Key() Key { return Key{Kind: "namespace", Name: n.Name} }

// SetKey implements [Object].
func (n *Namespace) SetKey(k Key) { n.Name = k.Name }

// Validate implements [Object].
func (n *Namespace) Validate() error {
	n.Tags = withoutDuplicates(n.Tags)
	errs := append(checkTags(n.Tags), checkName("name", n.Name))
	if n.Errors != "" && n.Errors != ErrorsJSON {
		errs = append(errs, Invalid("errors", n.Errors, "must be json; omit the field to leave errors to Caddy"))
	}
	// nil says that the steps are not those of a route.
	return errors.Join(append(errs, normalizeSteps(&n.Use, nil)...)...)
}

// References implements [Object]. A namespace and the modules in its list `use` refer to each other, so one change
// must create or delete them together, or the list is edited separately.
func (n *Namespace) References() []Reference { return ModuleReferences(n) }
