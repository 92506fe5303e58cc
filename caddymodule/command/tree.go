package command

import (
	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli"
)

// Tree returns `caddy dgate` with all its subcommands, for generating documentation.
func Tree() *cobra.Command {
	return cli.Program{Name: "caddy dgate", Commands: commands}.Command()
}
