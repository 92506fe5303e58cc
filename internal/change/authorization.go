package change

import (
	"context"
	"errors"
)

// errNoAuthorizer indicates a bug in the program, not a mistake of its user.
var errNoAuthorizer = errors.New("a change has no authorizer, and its writer is not trusted")

// authorizerKey is the context key of the function that [WithAuthorizer] sets. Only requests to the admin API have one.
type authorizerKey struct{}

// WithAuthorizer returns a context in which allow authorizes each change, before the change is validated, planned or
// tried. An error from allow rejects the whole set of changes. allow may also make the precondition of a change
// stricter.
func WithAuthorizer(ctx context.Context, allow func(*Change) error) context.Context {
	return context.WithValue(ctx, authorizerKey{}, allow)
}

// ForTemporaryStore returns a context for changes to a temporary store. It drops the authorization and the strict mode
// of ctx, which are meant for the real store. The writer of the temporary store must be trusted.
func ForTemporaryStore(ctx context.Context) context.Context {
	return context.WithValue(context.WithValue(ctx, authorizerKey{}, nil), strictKey{}, nil)
}

// isAdminRequest reports whether a user makes the changes through the admin API. All other callers are trusted:
// resource files, modules, the canary's controller, and checks in a temporary store.
func isAdminRequest(ctx context.Context) bool { return ctx.Value(authorizerKey{}) != nil }

// checkAllowed passes each change to the function that [WithAuthorizer] has put into the context. Without one, it
// allows them only if the writer is trusted.
func (w *Writer) checkAllowed(ctx context.Context, changes []Change) error {
	allow, hasAuthorizer := ctx.Value(authorizerKey{}).(func(*Change) error)
	if !hasAuthorizer {
		if w.Trusted {
			return nil
		}
		return errNoAuthorizer
	}

	for i := range changes {
		if err := allow(&changes[i]); err != nil {
			return err
		}
	}
	return nil
}
