package cli

import (
	"encoding/json"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
)

// scheduleCommand is about modules that run at certain times.
func (s *session) scheduleCommand() *cobra.Command {
	schedules := &cobra.Command{
		Use: "schedule", Aliases: []string{"schedules"}, Short: "List and run scheduled jobs (cron)",
		GroupID: groupNode, RunE: helpOrNoTopic,
		Example: "  " + s.program.Name + " schedule list",
		Long:    "List scheduled modules, or run one now.",
	}
	list := s.nodeCommand(
		"list", "List scheduled modules with their next run, last run and last error", http.MethodGet, "api", "v1",
		"schedule",
	)
	list.Aliases, list.Example = []string{"ls"}, "  "+s.program.Name+" schedule list"
	schedules.AddCommand(list, s.runScheduleCommand(), helpCommand(schedules))
	return schedules
}

func (s *session) runScheduleCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "run <module>",
		Short:             "Run a module's scheduled hook now",
		Long:              "Run a module's scheduled hook now, on the node at --admin. If the job is running\non any node, waits for that run first. Fails if the new run fails.",
		Example:           "  " + s.program.Name + " schedule run clean",
		ValidArgsFunction: s.completeNames("module"),
		Args:              argCount(1, 1, "schedule run takes the name of one module, as in schedule run clean"),
		RunE: func(cmd *cobra.Command, args []string) error {
			request := map[string]string{"module": args[0]}
			if s.flags.namespace != "" {
				request["namespace"] = s.flags.namespace
			}
			return s.call(cmd, adminclient.Post(
				request, "api", "v1", "schedule", "run",
			), func(json.RawMessage) error { return s.end() })
		},
	}
}
