package change

import (
	"context"
	"regexp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

type unattendedKey struct{}

// WithUnattended returns the context for a deployment whose plan nobody reads before it takes effect.
func WithUnattended(ctx context.Context) context.Context {
	return context.WithValue(ctx, unattendedKey{}, true)
}

// IsUnattended reports whether ctx derives from [WithUnattended].
func IsUnattended(ctx context.Context) bool { return ctx.Value(unattendedKey{}) != nil }

// MarkPreexistingFindings sets [lint.Finding.Old] in those findings of a plan that the live configuration has too. To
// find them, it calls plan with the stored versions of the changed resources. Such a plan changes nothing, so all of
// its warnings are old ones.
func MarkPreexistingFindings(
	db *state.DB,
	changes []Change,
	findings lint.Findings,
	plan func([]Change) (Plan, error),
) error {
	if len(findings) == 0 {
		return nil
	}

	var stored []Change
	for _, c := range changes {
		obj, _, err := state.Load[resource.Object](db, c.TargetKey())
		if err != nil {
			return err
		}
		if obj != nil {
			stored = append(stored, Change{Object: withSecretsRedacted(obj)})
		}
	}
	if stored == nil {
		return nil
	}

	// The stored resources may no longer be valid, but a plan has warnings even if it fails.
	live, _ := plan(stored)
	liveCounts := map[lint.Finding]int{}
	for _, f := range live.Warnings {
		liveCounts[withoutPositions(f)]++
	}

	for i, f := range findings {
		// ExposureUnchecked means that the check of exposure gave up. Even if it also did so before, the change may
		// have added a problem, so that finding is never old.
		f = withoutPositions(f)
		if liveCounts[f] > 0 && f.Rule != lint.ExposureUnchecked {
			liveCounts[f]--
			findings[i].Old = true
		}
	}
	return nil
}

// positionPattern matches a list index such as [3], or a line and column such as :12:5.
var positionPattern = regexp.MustCompile(`\[\d+\]|:\d+:\d+`)

// withoutPositions makes a finding independent of the list items and the lines of code that precede its cause.
func withoutPositions(f lint.Finding) lint.Finding {
	f.Field = positionPattern.ReplaceAllString(f.Field, "")
	f.Message = positionPattern.ReplaceAllString(f.Message, "")
	return f
}
