package required

import (
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// Listed is a namespace that a file with an edition lists itself. It is stored like any other resource, so the
// settings that the edition adds to it cause a warning where those of a [Namespace] cause an error.
type Listed struct {
	Namespace Namespace
	// FromEdition names the fields that the file leaves to its edition.
	FromEdition []string
}

// Warnings reports that the edition changes settings of the stored namespace, if that has routes of another owner.
// stored is nil if there is none.
func (l Listed) Warnings(stored *resource.Namespace, routeOwners RouteOwnersFunc) (lint.Findings, error) {
	if stored == nil {
		return nil, nil
	}
	changed, current := l.changedSettings(stored)
	if len(changed) == 0 {
		return nil, nil
	}

	example, err := l.Namespace.firstForeignRoute(routeOwners)
	if err != nil || example == "" {
		return nil, err
	}

	key := l.Namespace.Key()
	return lint.Findings{lint.EditionChangesOthers.At(
		key, "",
		"%s gets {%s} from the edition, which also changes routes that these files do not own, such as %s: "+
			"if those are ready, write these settings in its entry; otherwise, write {%s}",
		key, strings.Join(changed, ", "), example, strings.Join(current, ", "),
	)}, nil
}

// changedSettings returns the settings that the edition changes, and their stored values, both in YAML.
func (l Listed) changedSettings(stored *resource.Namespace) (changed, current []string) {
	_, missing := WithSafeDefaults(*stored)
	for _, setting := range missing {
		field, _, _ := strings.Cut(setting, ":")
		if slices.Contains(l.FromEdition, field) {
			changed = append(changed, setting)
			current = append(current, settingsTurnedOff.Replace(setting))
		}
	}

	// WithSafeDefaults keeps an explicit false, but a listed namespace replaces the stored one as a whole.
	if stored.PreserveHost == resource.ToggleOff && slices.Contains(l.FromEdition, "preserveHost") {
		changed = append(changed, "preserveHost: true")
		current = append(current, "preserveHost: false")
	}
	return changed, current
}
