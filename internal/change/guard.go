package change

import "context"

type authorizerKey struct{}

// Guarded has allow judge each change that is made, planned or tried with the context, before anything is said
// about it. An error refuses all changes that come with it. It may make the condition of a change stricter.
func Guarded(ctx context.Context, allow func(*Change) error) context.Context {
	return context.WithValue(ctx, authorizerKey{}, allow)
}

// Isolated returns a context for changes to a temporary store. The guard and the strict mode of ctx are meant for
// the real store, and do not apply.
func Isolated(ctx context.Context) context.Context {
	return context.WithValue(context.WithValue(ctx, authorizerKey{}, nil), strictKey{}, nil)
}

// checkAllowed asks the one who guards the context.
func checkAllowed(ctx context.Context, changes []Change) error {
	allow, ok := ctx.Value(authorizerKey{}).(func(*Change) error)
	if !ok {
		return nil
	}
	for i := range changes {
		if err := allow(&changes[i]); err != nil {
			return err
		}
	}
	return nil
}
