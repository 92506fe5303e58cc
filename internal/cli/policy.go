package cli

import (
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// policyCommand returns the commands that describe policies. They ask the server, whose version may differ from this
// program's.
func (s *commands) policyCommand() *cobra.Command {
	policies := &cobra.Command{
		Use: "policy", Aliases: []string{"policies"}, Short: "Show the policies that resources can use",
		GroupID: session.GroupNode, RunE: session.ShowHelpOrRejectSubcommand,
		Example: "  " + s.ProgramName + " policy show cors",
		Long:    "Show the policies that namespaces, routes and services can list in their use field.",
	}

	policies.AddCommand(
		&cobra.Command{
			Use: "list", Aliases: []string{"ls"}, Short: "List the policies",
			Example: "  " + s.ProgramName + " policy list",
			Args:    cobra.NoArgs, ValidArgsFunction: cobra.NoFileCompletions,
			RunE: func(cmd *cobra.Command, _ []string) error {
				return s.printPolicies(cmd, func(all []policyinfo.Policy) (any, string, error) {
					return all, policyList(all), nil
				})
			},
		},
		&cobra.Command{
			Use: "show <name>", Aliases: []string{"get"}, Short: "Show the options of a policy, and an example",
			Example: "  " + s.ProgramName + " policy show cors",
			Args:    cobra.ExactArgs(1), ValidArgsFunction: cobra.NoFileCompletions,
			RunE: func(cmd *cobra.Command, args []string) error {
				return s.printPolicies(cmd, func(all []policyinfo.Policy) (any, string, error) {
					names := make([]string, len(all))
					for i, p := range all {
						names[i] = p.Name
					}

					i := slices.Index(names, args[0])
					if i < 0 {
						return nil, "", fmt.Errorf(
							"the server has no policy %q%s",
							args[0],
							resource.SuggestionSuffix(args[0], "available:", names),
						)
					}
					return all[i], policyHelp(all[i]), nil
				})
			},
		},
		session.HelpCommand(policies),
	)
	return policies
}

// printPolicies fetches the server's policies and passes them to format. It prints the resulting data if -o asks for a
// format for programs, such as JSON, and the resulting text otherwise.
func (s *commands) printPolicies(
	cmd *cobra.Command, format func([]policyinfo.Policy) (data any, text string, err error),
) error {
	return s.CallAndShow(
		cmd,
		adminclient.Get(nil, "api", "v1", "policy"),
		s.ThenEndOutput(session.DecodeJSONThen(func(all []policyinfo.Policy) error {
			data, text, err := format(all)
			if err != nil {
				return err
			}
			if s.WantsMachineOutput(cmd) {
				return s.PrintValue(data)
			}
			_, err = fmt.Fprint(s.Stdout, text)
			return err
		})),
	)
}

// policyList returns a line for each policy, with the first sentence of its help.
func policyList(all []policyinfo.Policy) string {
	return display.AlignColumns(func(w *tabwriter.Writer) {
		for _, p := range all {
			firstSentence, _, _ := strings.Cut(p.Help, ". ")
			fmt.Fprintf(
				w,
				"%s\t%s\n",
				display.SafeLine(p.Name),
				display.SafeLine(strings.TrimSuffix(firstSentence, ".")),
			)
		}
	})
}

// policyHelp returns the description of a policy, with its example and its options.
func policyHelp(p policyinfo.Policy) string {
	text := display.SafeLine(p.Help) + "\n\nExample:\n  use:\n    - " + display.SafeLine(p.Example) + "\n"
	if len(p.Options) == 0 {
		return text
	}

	return text + "\nOptions:\n" + display.AlignColumns(func(w *tabwriter.Writer) {
		for _, o := range p.Options {
			help := o.Help
			switch {
			case o.Required:
				help += " Required."
			case o.Default != "":
				help += " Default: " + o.Default + "."
			}
			fmt.Fprintf(w, "  %s\t%s\t%s\n", display.SafeLine(o.Name), display.SafeLine(o.Type), display.SafeLine(help))
		}
	})
}
