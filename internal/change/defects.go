package change

import (
	"context"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

type (
	fileDefectsKey     struct{}
	defectsAcceptedKey struct{}
)

// WithFileDefects returns a context for changes that come from resource files. defects are those that only the text of
// the files shows; see [lint.Defect].
func WithFileDefects(ctx context.Context, defects lint.Findings) context.Context {
	return context.WithValue(ctx, fileDefectsKey{}, defects)
}

// WithDefectsAccepted returns a context in which every resource counts as unchanged, so that no [lint.Defect] refuses
// it. It is for a store that stands in for another, and so cannot tell which resources are new.
func WithDefectsAccepted(ctx context.Context) context.Context {
	return context.WithValue(ctx, defectsAcceptedKey{}, true)
}

// refuseDefects adds to a.problems each defect of a resource that the attempt creates or changes. It drops the other
// defects, and returns the findings that are warnings.
func (a *attempt) refuseDefects(ctx context.Context, findings lint.Findings) (lint.Findings, error) {
	defects, warnings := findings.SplitDefects()
	fileDefects, _ := ctx.Value(fileDefectsKey{}).(lint.Findings)
	defects = slices.Concat(fileDefects, defects)

	// The changes of a promotion were accepted when their canary or rehearsal began.
	if len(defects) == 0 || a.isPromotion || ctx.Value(defectsAcceptedKey{}) != nil {
		return warnings, nil
	}

	objects := make(map[resource.Key]resource.Object, len(a.changes))
	for _, c := range a.changes {
		objects[c.TargetKey()] = c.Object
	}

	for _, defect := range defects {
		key := resource.Key(defect.Resource)
		if objects[key] == nil {
			continue
		}

		_, isUnchanged, err := a.compareWithStored(objects[key])
		if err != nil {
			return nil, err
		}
		if !isUnchanged {
			a.problems.add(key, defect.AsError())
		}
	}
	return warnings, nil
}
