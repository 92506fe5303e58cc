package cli

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/types"
)

// typesCommand returns the command that prints the TypeScript declarations for modules. It needs no server. The
// declarations of edition 2027 extend those of 2026.
func (s *commands) typesCommand() *cobra.Command {
	var edition int
	cmd := &cobra.Command{
		Use:     "types",
		Short:   "Print TypeScript declarations for the module API",
		GroupID: session.GroupNode,
		Long: "Print TypeScript declarations for the module API, for editors and " +
			"compilers.\nThe header comment contains a matching tsconfig.json.",
		Example:           "  " + s.ProgramName + " types > dgate.d.ts",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(*cobra.Command, []string) error {
			if err := resource.CheckEdition(edition); err != nil {
				return err
			}

			text := types.Declarations
			if edition == resource.Edition2027 {
				text += types.Edition2027
			}
			_, err := io.WriteString(s.Stdout, text)
			return err
		},
	}
	cmd.Flags().IntVar(&edition, "edition", resource.DefaultEdition, "`year` of the modules' edition: 2026 or 2027")
	return cmd
}
