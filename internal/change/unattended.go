package change

import (
	"context"
	"regexp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

type unattendedKey struct{}

// Unattended returns the context for a deployment whose plan nobody reads before it takes effect.
func Unattended(ctx context.Context) context.Context {
	return context.WithValue(ctx, unattendedKey{}, true)
}

// IsUnattended reports whether a context is [Unattended].
func IsUnattended(ctx context.Context) bool { return ctx.Value(unattendedKey{}) != nil }

// MarkOld sets [lint.Finding.Old] in the findings of a plan. It has plan check the stored versions of the same
// resources. That changes nothing, so it yields the findings about the live configuration, and none about a change.
func MarkOld(db *state.DB, changes []Change, findings lint.Findings, plan func([]Change) (Plan, error)) error {
	if len(findings) == 0 {
		return nil
	}
	var stored []Change
	for _, c := range changes {
		obj, _, err := state.Load[resource.Object](db, c.Target())
		if err != nil {
			return err
		}
		if obj != nil {
			stored = append(stored, Change{Object: withSecretsKept(obj)})
		}
	}
	if stored == nil {
		return nil
	}
	live, _ := plan(stored) // the changes may repair what is no longer valid, and the warnings come all the same
	counts := map[lint.Finding]int{}
	for _, f := range live.Warnings {
		counts[withoutPositions(f)]++
	}
	for i, f := range findings {
		// A check that has given up twice says nothing about what the change adds.
		f = withoutPositions(f)
		if counts[f] > 0 && f.Rule != lint.ExposureUnchecked {
			counts[f]--
			findings[i].Old = true
		}
	}
	return nil
}

var positionPattern = regexp.MustCompile(`\[\d+\]|:\d+:\d+`)

// withoutPositions makes a finding independent of the list items and the lines of code that precede its cause.
func withoutPositions(f lint.Finding) lint.Finding {
	f.Field = positionPattern.ReplaceAllString(f.Field, "")
	f.Message = positionPattern.ReplaceAllString(f.Message, "")
	return f
}
