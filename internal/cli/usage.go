package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// usageCommand shows or resets the quotas of a consumer.
func (s *session) usageCommand(consumer *resource.Kind) *cobra.Command {
	var reset bool
	v := subresource("usage", "Show or reset the quotas and LLM tokens of a %s")
	show := v.run
	v.run = func(ctx context.Context, s *session, client *adminclient.Client, in *input) error {
		if !reset {
			return show(ctx, s, client, in)
		}
		data, err := client.ResetUsage(ctx, in.key())
		if err != nil {
			return err
		}
		return s.printData(data)
	}
	cmd := s.verbCommand(consumer, v)
	cmd.Flags().BoolVar(&reset, "reset", false, "clear the counts on all nodes")
	return cmd
}
