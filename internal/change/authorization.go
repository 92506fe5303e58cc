package change

import "context"

// authorizerKey is the context key of the function that [Guarded] sets. Only requests to the admin API have one.
type authorizerKey struct{}

// Guarded returns a context in which allow authorizes each change, before the change is validated, planned or tried. An
// error from allow rejects the whole set of changes. allow may also make the precondition of a change stricter.
func Guarded(ctx context.Context, allow func(*Change) error) context.Context {
	return context.WithValue(ctx, authorizerKey{}, allow)
}

// Isolated returns a context for changes to a temporary store. It drops the authorization and the strict mode of ctx,
// which are meant for the real store.
func Isolated(ctx context.Context) context.Context {
	return context.WithValue(context.WithValue(ctx, authorizerKey{}, nil), strictKey{}, nil)
}

// checkAllowed passes each change to the function that [Guarded] has put into the context, if there is one.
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
