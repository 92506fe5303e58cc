package cluster

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
)

// clusterCommand returns the commands that show and change the members of a cluster.
func (s *commands) clusterCommand() *cobra.Command {
	cluster := &cobra.Command{
		Use:     "cluster",
		Short:   "Show and manage cluster members",
		GroupID: session.GroupNode,
		RunE:    session.ShowHelpOrRejectSubcommand,
		Example: "  " + s.ProgramName + " cluster status -o table",
		Long:    "Show and manage cluster members. These commands work on any node.",
	}

	cluster.AddCommand(
		s.statusCommand(),
		s.readyCommand(),
		s.membersCommand(),
		s.joinCommand(),
		s.leaveCommand(),
		s.removeCommand(),
		s.transferCommand(),
		s.recoverCommand(),
		s.tokenCommand(),
		s.NewRequestCommand("snapshot", "Take a Raft snapshot on the node now", http.MethodPost, "cluster", "snapshot"),
		session.HelpCommand(cluster),
	)
	return cluster
}

// postClusterOperation posts an operation on the cluster, and prints the status that it returns.
func (s *commands) postClusterOperation(cmd *cobra.Command, name string, request any) error {
	return s.CallAndShow(cmd, adminclient.Post(request, "cluster", name), s.ThenEndOutput(s.printStatus))
}

func (s *commands) statusCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "status",
		Short:             "Show node and cluster health, and what to do about problems",
		Example:           "  " + s.ProgramName + " status -o table",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.CallAndShow(cmd, adminclient.Get(nil, "cluster", "status"), s.ThenEndOutput(s.printStatus))
		},
	}
}

// readyCommand returns the command that succeeds silently if the node is ready, and fails otherwise.
func (s *commands) readyCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "ready",
		Short:             "Fail unless the node accepts writes and passes its self-check",
		Long:              "Request /dgate/readyz and /dgate/readyz/startup, and print nothing if both pass.\nUse it after each node of a rolling restart, and as a container's health check.",
		Example:           "  " + s.ProgramName + " cluster ready",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.WithClient(cmd, func(client *adminclient.Client) error { return checkNodeReady(cmd, client) })
		},
	}
}

// checkNodeReady asks two probes of the node, and returns nil if both pass: readyz, for whether it accepts writes, and
// readyz/startup, for its self-check.
func checkNodeReady(cmd *cobra.Command, client *adminclient.Client) error {
	response, err := client.Do(cmd.Context(), adminclient.Get(nil, "readyz"))
	if err != nil {
		return explainUnavailable(err)
	}

	// A node with faults passes this probe as "degraded" if no other node is healthier. Only the body shows that, and
	// this command counts it as not ready.
	var body struct{ Status, Error string }
	if json.Unmarshal(response.Body, &body) == nil && body.Status == adminapi.Degraded {
		return fmt.Errorf(
			"the node is not ready; see cluster status: %s", display.SafeLine(cmp.Or(body.Error, body.Status)),
		)
	}

	_, err = client.Do(cmd.Context(), adminclient.Get(nil, "readyz", "startup"))
	return explainUnavailable(err)
}

// explainUnavailable adds advice to a 503 response, by which a probe says that the node is not ready. It returns any
// other error, and nil, unchanged.
func explainUnavailable(err error) error {
	rejected, ok := errors.AsType[*adminclient.Error](err)
	if ok && rejected.Status == http.StatusServiceUnavailable {
		return fmt.Errorf("the node is not ready; see cluster status: %w", err)
	}
	return err
}

func (s *commands) membersCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "members",
		Short:             "List the nodes",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		Example:           "  " + s.ProgramName + " cluster members -o table",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.CallAndShow(cmd, adminclient.Get(nil, "cluster", "members"), s.ThenEndOutput(s.printMembers))
		},
	}
}

func (s *commands) joinCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "join <address…>",
		Short: "Join the node to another cluster",
		Long: `Join the node at --admin to the cluster that has a member at one of the given
addresses, without changing its configuration. The node must have that cluster's
name and secret in its Caddyfile, and no resources of its own.

Addresses are host:port, dns://name:port or srv://_dgate._tcp.name.`,
		Example:           "  " + s.ProgramName + " cluster join 10.0.0.1:7373",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.postClusterOperation(cmd, "join", map[string]any{"addresses": args})
		},
	}
}

func (s *commands) leaveCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "leave",
		Short: "Remove this node from its cluster",
		Long: `Remove the node at --admin from its cluster. It keeps serving its last known
state but receives no more changes, so stop it afterwards.`,
		Example:           "  " + s.ProgramName + " cluster leave --admin http://10.0.0.3:2019",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.postClusterOperation(cmd, "leave", struct{}{})
		},
	}
}

func (s *commands) removeCommand() *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:   "remove <id>",
		Short: "Remove a node from the cluster",
		Long: `Remove a node from the cluster by ID, name or address. Fails if the remaining
reachable voters would not form a quorum.`,
		Example:           "  " + s.ProgramName + " cluster remove web2-5f0c61a2",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: s.completeMembers,
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.postClusterOperation(cmd, "remove", map[string]any{"id": args[0], "force": force})
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "remove the node even if the cluster loses quorum")
	return cmd
}

func (s *commands) transferCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "transfer [id]",
		Short:             "Transfer leadership to another node",
		Long:              "Transfer leadership to the node with the given ID, name or address, or to any up-to-date node.",
		Example:           "  " + s.ProgramName + " cluster transfer web2",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: s.completeMembers,
		RunE: func(cmd *cobra.Command, args []string) error {
			// There is at most one argument. Without one, the ID is empty, which means any up-to-date node.
			return s.postClusterOperation(cmd, "transfer", map[string]any{"id": strings.Join(args, "")})
		},
	}
}

// recoverCommand returns the command that makes a node a cluster of its own after quorum is lost. It never prompts,
// and requires --yes.
func (s *commands) recoverCommand() *cobra.Command {
	var yes bool
	var lastIndex uint64
	cmd := &cobra.Command{
		Use:   "recover --yes",
		Short: "Recover from permanent quorum loss as a single-node cluster",
		Long: `Turn the node at --admin into a new single-node cluster after quorum is
permanently lost. Choose the node with the highest index in cluster status.

Make sure that the other nodes cannot start. If a majority of them comes back,
two clusters accept writes (split brain), and they cannot be merged.

Every entry in the node's log is treated as committed, and entries that only the
lost nodes had are gone. Members of the old cluster are rejected; to reuse them,
empty their data_dir before they start, and join them again. Their join option
must list this node, or they can start an empty cluster of their own.`,
		Example:           "  " + s.ProgramName + " cluster recover --yes --last-index 4711",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !yes {
				return errors.New(
					"recover makes this node a new single-node cluster and permanently excludes the other members; make sure that they cannot start, as a majority of them would form a second cluster; confirm with --yes",
				)
			}
			return s.postClusterOperation(cmd, "recover", map[string]any{"yes": true, "lastIndex": lastIndex})
		},
	}

	flags := cmd.Flags()
	flags.BoolVar(&yes, "yes", false, "confirm that the other voters are permanently lost")
	flags.Uint64Var(&lastIndex, "last-index", 0, "highest `index` seen on any node; fail if this node is behind it")
	return cmd
}

// tokenCommand returns the command that prints the token with which another node joins, or with --new a random secret.
func (s *commands) tokenCommand() *cobra.Command {
	var generate bool
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Print the join token, or generate a cluster secret",
		Long: `Print the join token for the token option of another node's cluster block. It
contains the cluster's name, secret and member addresses, and grants full access.
Only local or authenticated requests may read it.

--new generates a value for the secret option instead, and needs no server.`,
		Example:           "  " + s.ProgramName + " cluster token --new\n  " + s.ProgramName + " cluster token",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if generate {
				_, err := fmt.Fprintln(s.Stdout, newSecret())
				return err
			}

			return s.WithClient(cmd, func(client *adminclient.Client) error { return s.printJoinToken(cmd, client) })
		},
	}
	cmd.Flags().BoolVar(&generate, "new", false, "generate a secret without contacting a server")
	return cmd
}

// printJoinToken fetches the join token. With -o, it prints the whole response, and otherwise the bare token.
func (s *commands) printJoinToken(cmd *cobra.Command, client *adminclient.Client) error {
	call := adminclient.Call{Method: http.MethodPost, Path: []string{"cluster", "token"}}
	data, err := client.FetchData(cmd.Context(), call)
	if err != nil {
		return err
	}
	if cmd.Flags().Changed("output") {
		return s.Print(nil, data) // nil: the data is not a resource
	}

	var body struct {
		Token string `json:"token"`
	}
	if err := json.Unmarshal(data, &body); err != nil {
		return err
	}
	_, err = fmt.Fprintln(s.Stdout, display.SafeLine(body.Token))
	return err
}

// newSecret returns 32 random bytes as base64. It tries until the text has a digit and both cases of letters.
func newSecret() string {
	for {
		var key [32]byte
		_, _ = rand.Read(key[:]) // it never fails
		text := base64.StdEncoding.EncodeToString(key[:])
		hasBothCases := strings.ToUpper(text) != text && strings.ToLower(text) != text
		if strings.ContainsAny(text, "0123456789") && hasBothCases {
			return text
		}
	}
}

// completeMembers completes the ids of members, with their names.
func (s *commands) completeMembers(
	cmd *cobra.Command, args []string, _ string,
) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}

	client, err := s.NewClient(cmd.Flags().Changed)
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	defer client.Close()

	var members []adminapi.Member
	data, err := client.FetchData(cmd.Context(), adminclient.Get(nil, "cluster", "members"))
	if err != nil || json.Unmarshal(data, &members) != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}

	var ids []cobra.Completion
	for _, m := range members {
		ids = append(ids, cobra.CompletionWithDesc(display.SafeLine(m.ID), display.SafeLine(m.Name+" "+m.Address)))
	}
	return ids, cobra.ShellCompDirectiveNoFileComp
}
