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
		Use:     "policy",
		Aliases: []string{"policies"},
		Short:   "Show the policies that resources can use",
		Long:    "Show the policies that namespaces, routes and services can list in their use field.",
		Example: "  " + s.ProgramName + " policy show cors",
		GroupID: session.GroupNode,
		RunE:    session.ShowHelpOrRejectSubcommand,
	}
	policies.AddCommand(s.policyListCommand(), s.policyShowCommand(), session.HelpCommand(policies))
	return policies
}

func (s *commands) policyListCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "list",
		Aliases:           []string{"ls"},
		Short:             "List the policies",
		Example:           "  " + s.ProgramName + " policy list",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.withPolicies(cmd, func(all []policyinfo.Policy) error {
				return s.printDataOrText(cmd, all, policyList(all))
			})
		},
	}
}

func (s *commands) policyShowCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "show <name>",
		Aliases:           []string{"get"},
		Short:             "Show the options of a policy, and an example",
		Example:           "  " + s.ProgramName + " policy show cors",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.withPolicies(cmd, func(all []policyinfo.Policy) error { return s.showPolicy(cmd, all, args[0]) })
		},
	}
}

// showPolicy prints the policy with the given name, or returns an error that suggests other names.
func (s *commands) showPolicy(cmd *cobra.Command, all []policyinfo.Policy, name string) error {
	names := make([]string, len(all))
	for i, p := range all {
		names[i] = p.Name
	}

	i := slices.Index(names, name)
	if i < 0 {
		return fmt.Errorf("the server has no policy %q%s", name, resource.SuggestionSuffix(name, "available:", names))
	}
	return s.printDataOrText(cmd, all[i], policyHelp(all[i]))
}

// withPolicies fetches the server's policies, passes them to show, and then ends the output.
func (s *commands) withPolicies(cmd *cobra.Command, show func([]policyinfo.Policy) error) error {
	call := adminclient.Get(nil, "api", "v1", "policy")
	return s.CallAndShow(cmd, call, s.ThenEndOutput(session.DecodeJSONThen(show)))
}

// printDataOrText prints data if -o asks for a format for programs, such as JSON, and text otherwise.
func (s *commands) printDataOrText(cmd *cobra.Command, data any, text string) error {
	if s.WantsMachineOutput(cmd) {
		return s.PrintValue(data)
	}
	_, err := fmt.Fprint(s.Stdout, text)
	return err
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
