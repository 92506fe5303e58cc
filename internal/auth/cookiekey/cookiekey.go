// Package cookiekey connects the policy oidc to the node's key for session cookies.
package cookiekey

import "context"

// Source returns a random key that only the gateway knows. It is the same on all nodes of a cluster.
type Source func(context.Context) (key string, err error)

// ValueKey is the key of the node's [Source] in the values that policies share.
type ValueKey struct{}
