package cli

import (
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
)

// projectCommand returns the command that lists projects, which own resources.
func (s *commands) projectCommand() *cobra.Command {
	example := "  " + s.ProgramName + " project list"
	projects := &cobra.Command{
		Use:     "project",
		Aliases: []string{"projects"},
		Short:   "List the projects that own resources",
		Long:    "A project is declared by resource files, and exists as long as it has members.",
		Example: example,
		GroupID: session.GroupFiles,
		RunE:    session.ShowHelpOrRejectSubcommand,
	}

	list := &cobra.Command{
		Use:               "list",
		Aliases:           []string{"ls"},
		Short:             "List the projects of all namespaces, or of the one in -n",
		Example:           example,
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			call := adminclient.Call{Method: http.MethodGet, Path: []string{"api", "v1", "project"}}
			if s.Flags.Namespace != "" {
				call.Query = url.Values{"namespace": {s.Flags.Namespace}}
			}
			return s.CallAndShow(cmd, call, s.ThenEndOutput(s.PrintData))
		},
	}

	projects.AddCommand(session.Confined(list), session.HelpCommand(projects))
	return projects
}
