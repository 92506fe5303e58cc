package cli

import (
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
)

// nodeCommands are about the server, not about resources.
func (s *session) nodeCommands() []*cobra.Command {
	status := s.statusCommand()
	changelog := s.nodeCommand("changelog", "Show the change count and a state hash for comparing nodes", http.MethodGet, "changelog")
	status.GroupID, changelog.GroupID = groupNode, groupNode
	return []*cobra.Command{status, s.explainCommand(), s.auditCommand(), s.clusterCommand(), s.policyCommand(), s.scheduleCommand(), s.statsCommand(), s.tailCommand(), s.consoleCommand(), changelog, s.typesCommand()}
}

// nodeCommand prints the answer to a request without a body.
func (s *session) nodeCommand(use, short, method string, path ...string) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short, Args: cobra.NoArgs, Example: "  " + s.program.Name + " " + strings.Join(path, " "),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.call(cmd, adminclient.Call{Method: method, Path: path}, s.last(s.printData))
		},
	}
}
