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

// WithStrictness returns a context in which a change is rejected, before anything is stored, if it has a warning that
// the options treat as an error.
func WithStrictness(ctx context.Context, options lint.Options) context.Context {
	return context.WithValue(ctx, strictKey{}, options)
}

func strictOptions(ctx context.Context) lint.Options {
	options, _ := ctx.Value(strictKey{}).(lint.Options)
	return options
}

// RejectWarningsIfStrict turns warnings into an error if the context is [WithStrictness] about them.
func RejectWarningsIfStrict(ctx context.Context, warnings lint.Findings) error {
	var failing []string
	for _, f := range strictOptions(ctx).FailingFindings(warnings) {
		failing = append(failing, f.String())
	}
	if failing == nil {
		return nil
	}

	return resource.Errorf(
		resource.ValidationFailed, "strict mode rejects a change with warnings: %s", strings.Join(failing, "; "),
	)
}

// recordStrictness stores the strictness options of ctx in a candidate (the change under test in a rehearsal or
// canary), so that its later stages use them too.
func recordStrictness(ctx context.Context, c *candidate.Record) {
	options := strictOptions(ctx)
	c.Strict = options.Strict
	c.Ignore = nil
	if c.Strict {
		c.Ignore = options.Ignore
	}
}

// withCandidateStrictness returns a context that is at least as strict as the options recorded in c, and that also
// ignores the warnings that those options ignore.
func withCandidateStrictness(ctx context.Context, c *candidate.Record) context.Context {
	options := strictOptions(ctx)
	options.Strict = options.Strict || c.Strict
	options.Ignore = slices.Concat(options.Ignore, c.Ignore)
	return WithStrictness(ctx, options)
}
