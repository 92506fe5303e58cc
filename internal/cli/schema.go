package cli

import (
	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/resource/schemas"
)

// schemaCommand returns the commands that print the server's schemas. Each subcommand is named like its endpoint.
func (s *commands) schemaCommand() *cobra.Command {
	run := func(cmd *cobra.Command, _ []string) error {
		return s.WithClient(cmd, func(client *adminclient.Client) error {
			response, err := client.Do(cmd.Context(), adminclient.Get(nil, "schema", cmd.Name()))
			if err != nil {
				return err
			}
			return s.PrintData(response.Body)
		})
	}

	resources := &cobra.Command{
		Use:               "resources",
		Short:             "Print the JSON Schema of resource files",
		Example:           "  " + s.ProgramName + " schema resources > " + schemas.FileName,
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE:              run,
	}
	openAPI := &cobra.Command{
		Use:               "openapi",
		Short:             "Print the OpenAPI description of the admin API",
		Example:           "  " + s.ProgramName + " schema openapi -o yaml",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE:              run,
	}

	schema := &cobra.Command{
		Use:     "schema",
		Short:   "Print schemas of resource files and the admin API",
		Example: resources.Example,
		GroupID: session.GroupNode,
		RunE:    session.ShowHelpOrRejectSubcommand,
	}
	schema.AddCommand(resources, openAPI, session.HelpCommand(schema))
	return schema
}
