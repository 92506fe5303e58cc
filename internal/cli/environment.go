package cli

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// checkGuards compares the guards that the files show with those of the stored namespace of -n.
func (s *session) checkGuards(ctx context.Context, client *adminclient.Client, files manifest.Files) error {
	return files.CheckGuards(func() (*resource.Namespace, error) {
		namespace := &resource.Namespace{Name: s.flags.namespace}
		data, err := client.Get(ctx, namespace.Key())
		if err == nil {
			err = json.Unmarshal(data, namespace)
		}
		if err != nil && resource.CodeOf(err) != resource.NotFound {
			return nil, fmt.Errorf("read %s: %w", namespace.Key(), err)
		}
		return namespace, nil
	})
}
