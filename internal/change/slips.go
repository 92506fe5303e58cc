package change

import (
	"context"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

type (
	fileSlipsKey     struct{}
	slipsAcceptedKey struct{}
)

// WithFileSlips returns a context for changes that come from resource files. slips are those that only the text of the
// files shows; see [lint.Slip].
func WithFileSlips(ctx context.Context, slips lint.Findings) context.Context {
	return context.WithValue(ctx, fileSlipsKey{}, slips)
}

// WithSlipsAccepted returns a context in which every resource counts as unchanged, so that no [lint.Slip] refuses it.
// It is for a store that stands in for another, and so cannot tell which resources are new.
func WithSlipsAccepted(ctx context.Context) context.Context {
	return context.WithValue(ctx, slipsAcceptedKey{}, true)
}

// refuseSlips adds to a.problems each slip of a resource that the attempt creates or changes. It drops the other slips,
// and returns the findings that are warnings.
func (a *attempt) refuseSlips(ctx context.Context, findings lint.Findings) (lint.Findings, error) {
	slips, warnings := findings.SplitSlips()
	fileSlips, _ := ctx.Value(fileSlipsKey{}).(lint.Findings)
	slips = slices.Concat(fileSlips, slips)

	// The changes of a promotion were accepted when their canary or rehearsal began.
	if len(slips) == 0 || a.isPromotion || ctx.Value(slipsAcceptedKey{}) != nil {
		return warnings, nil
	}

	objects := make(map[resource.Key]resource.Object, len(a.changes))
	for _, c := range a.changes {
		objects[c.TargetKey()] = c.Object
	}

	for _, slip := range slips {
		key := resource.Key(slip.Resource)
		if objects[key] == nil {
			continue
		}

		_, isUnchanged, err := a.compareWithStored(objects[key])
		if err != nil {
			return nil, err
		}
		if !isUnchanged {
			a.problems.add(key, slip.AsError())
		}
	}
	return warnings, nil
}
