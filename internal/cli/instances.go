package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/plan"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// instanceCommand returns the commands that manage the lists from which services take their addresses.
func (s *commands) instanceCommand() *cobra.Command {
	add := s.editInstancesCommand("add", "Add instances to a list")
	remove := s.editInstancesCommand("remove", "Remove instances from a list; their open requests finish")
	remove.Aliases = []string{"rm"}

	instances := &cobra.Command{
		Use:     "instance",
		Aliases: []string{"instances"},
		Short:   "Add and remove the instances of services",
		GroupID: session.GroupResources,
		RunE:    session.ShowHelpOrRejectSubcommand,
		Example: add.Example,
		Long: "Update the list of addresses that a service names in its field instances.\n" +
			"Updates do not enter the history, and do not end a canary.",
	}
	instances.AddCommand(add, remove, s.listInstancesCommand(), session.HelpCommand(instances))
	return instances
}

func (s *commands) instanceNamespace() string {
	return cmp.Or(s.Flags.Namespace, resource.DefaultNamespace)
}

func (s *commands) listInstancesCommand() *cobra.Command {
	return session.Confined(&cobra.Command{
		Use:               "list [<list>]",
		Aliases:           []string{"ls"},
		Short:             "Show one list of instances, or all",
		Example:           "  " + s.ProgramName + " instance list orders",
		Args:              session.ArgCount(0, 1, "instance list takes the name of at most one list"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			call := adminclient.Get(url.Values{"namespace": {s.instanceNamespace()}}, "api", "v1", "instances")
			if len(args) > 0 {
				call = adminclient.Get(nil, "api", "v1", "instances", s.instanceNamespace(), args[0])
			}
			return s.CallAndShow(cmd, call, s.PrintData)
		},
	})
}

// editInstancesCommand returns the command for a verb, add or remove. The verb is also the field of the request body.
func (s *commands) editInstancesCommand(verb, short string) *cobra.Command {
	example := "instance " + verb + " orders 10.0.0.7:8080"
	return session.Confined(&cobra.Command{
		Use:               verb + " <list> <host:port>...",
		Short:             short,
		Example:           "  " + s.ProgramName + " " + example,
		Args:              session.ArgCount(2, math.MaxInt, "name a list and at least one address, as in "+example),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.WithClient(cmd, func(client *adminclient.Client) error {
				return s.editInstances(cmd.Context(), client, verb, args[0], args[1:])
			})
		},
	})
}

// editInstances adds addresses to a list or removes them, as verb says, and prints the server's response.
func (s *commands) editInstances(
	ctx context.Context, client *adminclient.Client, verb, listName string, addresses []string,
) error {
	body := map[string][]string{verb: addresses}
	data, err := client.FetchData(
		ctx,
		adminclient.Post(body, "api", "v1", "instances", s.instanceNamespace(), listName),
	)
	if err != nil {
		return err
	}

	var counts adminapi.InstanceCounts
	emptied := json.Unmarshal(data, &counts) == nil && counts.Removed > 0 && counts.Total == 0
	s.warnIfListUnusedOrEmptied(ctx, client.WithoutTracing(), listName, emptied)
	return s.PrintData(data)
}

// warnIfListUnusedOrEmptied prints a note if no service uses the list, because its name may be mistyped. That is not an
// error, since a list is filled before a service switches to it. It also warns if a list that is in use has been
// emptied.
func (s *commands) warnIfListUnusedOrEmptied(
	ctx context.Context,
	client *adminclient.Client,
	name string,
	emptied bool,
) {
	used, err := isInstanceListUsed(ctx, client, s.instanceNamespace(), name)
	if used && emptied {
		s.Warn(lint.NoInstances.New("the list of instances %s is now empty, so its services respond with 503", name))
	}
	if err == nil && !used {
		fmt.Fprintf(s.Stderr, "note: no service has instances=%s\n", name)
	}
}

// isInstanceListUsed reports whether a service takes its addresses from the named list. With an error, the result
// covers the services that were read until then.
func isInstanceListUsed(ctx context.Context, client *adminclient.Client, namespace, name string) (bool, error) {
	used := false
	err := plan.EachResource(ctx, client, resource.MustKind("service"), namespace, func(data json.RawMessage) error {
		var service struct{ Instances string }
		err := json.Unmarshal(data, &service)
		used = used || service.Instances == name
		return err
	})
	return used, err
}
