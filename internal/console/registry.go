package console

import (
	"encoding/json"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// kind describes a kind of resource, for the console's forms and tables.
type kind struct {
	Name   string   `json:"name"`
	Plural string   `json:"plural"`
	Help   string   `json:"help"`
	Keys   []string `json:"keys"`
	Routed bool     `json:"routed,omitempty"`
	Fields []field  `json:"fields"`
}

type field struct {
	Name     string   `json:"name"`
	Type     string   `json:"type"`
	Required bool     `json:"required,omitempty"`
	Default  string   `json:"default,omitempty"`
	Help     string   `json:"help"`
	Label    string   `json:"label,omitempty"`
	Choices  []string `json:"choices,omitempty"`
	Toggle   bool     `json:"toggle,omitempty"`
	Quiet    bool     `json:"quiet,omitempty"`
	Secret   bool     `json:"secret,omitempty"`
	Refers   string   `json:"refers,omitempty"` // the kind of resource that the field names
}

// registryJSON describes all kinds and policies, and the settings of a new namespace.
func registryJSON() ([]byte, error) {
	var kinds []kind
	for _, k := range resource.AllKinds {
		described := kind{Name: k.Name, Plural: k.Plural, Help: k.Help, Keys: k.KeyFields(), Routed: k.AffectsRouting}
		referencedKinds := k.ReferencedKindsByField()
		for _, f := range k.Fields {
			described.Fields = append(described.Fields, field{
				Name:     f.Name,
				Type:     f.Type,
				Required: f.Required,
				Default:  f.Default,
				Help:     f.Help,
				Label:    f.Label,
				Choices:  f.Choices,
				Toggle:   f.IsToggle,
				Quiet:    f.IsLargeOrSecret,
				Secret:   f.Secret,
				Refers:   referencedKinds[f.Name],
			})
		}
		kinds = append(kinds, described)
	}

	policies, err := policyinfo.List()
	if err != nil {
		return nil, err
	}
	return json.Marshal(struct {
		Kinds         []kind              `json:"kinds"`
		Policies      []policyinfo.Policy `json:"policies"`
		SafeNamespace *resource.Namespace `json:"safeNamespace"`
	}{Kinds: kinds, Policies: policies, SafeNamespace: resource.SafeNamespace("")})
}
