package change

import (
	"context"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

type strictKey struct{}

// Strict returns a context in which a change is rejected, before anything is stored, if the options fail one of its
// warnings.
func Strict(ctx context.Context, options lint.Options) context.Context {
	return context.WithValue(ctx, strictKey{}, options)
}

func strictOptions(ctx context.Context) lint.Options {
	options, _ := ctx.Value(strictKey{}).(lint.Options)
	return options
}

// CheckStrict turns warnings into an error if the context is [Strict] about them.
func CheckStrict(ctx context.Context, warnings lint.Findings) error {
	var failing []string
	for _, f := range strictOptions(ctx).Failing(warnings) {
		failing = append(failing, f.String())
	}
	if failing == nil {
		return nil
	}
	return resource.Errorf(
		resource.ValidationFailed, "strict mode rejects a change with warnings: %s", strings.Join(failing, "; "),
	)
}

// recordStrict stores the options of a strict context in a candidate, for its later steps.
func recordStrict(ctx context.Context, c *candidate.Record) {
	options := strictOptions(ctx)
	c.Strict = options.Strictness != lint.Lenient
	c.StrictAll = options.Strictness == lint.StrictAll
	c.Ignore = nil
	if c.Strict {
		c.Ignore = options.Ignore
	}
}

// withCandidateStrictness returns a context that is at least as strict as the one that a candidate was started in, and
// that also accepts what that one did.
func withCandidateStrictness(ctx context.Context, c *candidate.Record) context.Context {
	options := strictOptions(ctx)
	if c.StrictAll {
		options.Strictness = lint.StrictAll
	} else if c.Strict {
		options.Strictness = max(options.Strictness, lint.Strict)
	}
	options.Ignore = slices.Concat(options.Ignore, c.Ignore)
	return Strict(ctx, options)
}
