package command

import (
	"encoding/json"
	"fmt"
	"path"
	"slices"

	"github.com/dgate-io/caddy-dgate/handlers/policy/directives"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// namedMatcherWarnings reports the caddy steps that define a named matcher. The validator of check accepts those,
// because it allows all directives, but few servers do.
func namedMatcherWarnings(resources manifest.Resources) (warnings lint.Findings) {
	for _, r := range resources {
		holder, ok := r.Object.(resource.PolicyHolder)
		if !ok {
			continue
		}

		found := namedMatchersIn("use", holder.Steps())
		if route, ok := holder.(*resource.Route); ok {
			for _, share := range route.Shares() {
				found = append(found, namedMatchersIn(fmt.Sprintf("split[%d].use", share.Index), share.Steps())...)
			}
		}
		warnings = append(warnings, found.AttributedTo(r.Key())...)
	}
	return warnings
}

// namedMatchersIn is [namedMatcherWarnings] for the steps of one field.
func namedMatchersIn(field string, steps []resource.Step) (found lint.Findings) {
	for i, step := range steps {
		if step.Policy != "caddy" {
			continue
		}

		var text string
		_ = json.Unmarshal(step.Options, &text) // the validator reports the error
		for _, name := range directives.NamedMatchers(text) {
			found.Add(lint.NamedMatcher, fmt.Sprintf("%s[%d].caddy", field, i),
				`caddy defines the named matcher %s, which a server refuses unless it has "directives *": `+
					"use the field when of the step", name)
		}
	}
	return found
}

// renderedProject is the project that the output of dgate-controller render declares.
const renderedProject = "rendered"

// withoutRenderedPlaceholders removes, in place, the warnings about placeholders in the headers of the Kubernetes
// controller, as the controller does itself. Its manifests have neither placeholders nor caddy steps.
func withoutRenderedPlaceholders(warnings lint.Findings, resources manifest.Resources) lint.Findings {
	rendered := map[resource.Key]bool{}
	for _, r := range resources {
		rendered[r.Key()] = path.Base(r.Metadata().Project) == renderedProject
	}

	return slices.DeleteFunc(warnings, func(f lint.Finding) bool {
		return f.Rule == lint.PlaceholderAsText && rendered[resource.Key(f.Resource)]
	})
}
