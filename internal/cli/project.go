package cli

import (
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
)

// projectCommand is about the owners of resources.
func (s *session) projectCommand() *cobra.Command {
	example := "  " + s.program.Name + " project list"
	projects := &cobra.Command{
		Use: "project", Aliases: []string{"projects"}, Short: "List the projects that own resources",
		GroupID: groupFiles, RunE: helpOrNoTopic, Example: example,
		Long: "A project is declared by resource files, and exists as long as it has members.",
	}
	list := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List the projects of all namespaces, or of the one in -n",
		Args: cobra.NoArgs, ValidArgsFunction: cobra.NoFileCompletions, Example: example,
		RunE: func(cmd *cobra.Command, _ []string) error {
			call := adminclient.Call{Method: http.MethodGet, Path: []string{"api", "v1", "project"}}
			if s.flags.namespace != "" {
				call.Query = url.Values{"namespace": {s.flags.namespace}}
			}
			return s.call(cmd, call, s.last(s.printData))
		},
	}
	projects.AddCommand(list, helpCommand(projects))
	return projects
}
