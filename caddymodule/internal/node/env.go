package node

import (
	"context"
	"os"
)

// envKey is the context key for the names of the environment variables that scripts may read. It is needed during
// provisioning, when scripts are validated before the node has its settings.
type envKey struct{}

// WithEnv returns a context in which scripts can read the named environment variables. Use it to validate scripts
// during provisioning, before the node has the new configuration's settings.
func WithEnv(ctx context.Context, names []string) context.Context {
	return context.WithValue(ctx, envKey{}, names)
}

// scriptEnv returns the environment variables visible to scripts.
func (n *Node) scriptEnv(ctx context.Context) map[string]string {
	settings := n.settings.Load()
	names, ok := ctx.Value(envKey{}).([]string)
	if !ok {
		names = settings.Gateway.Env
	}

	lookup := settings.LookupEnv
	if lookup == nil {
		lookup = os.LookupEnv //nolint:forbidigo // the option env allows it
	}

	env := map[string]string{}
	for _, name := range names {
		if value, ok := lookup(name); ok {
			env[name] = value
		}
	}
	return env
}
