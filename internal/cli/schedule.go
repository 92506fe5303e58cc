package cli

import (
	"encoding/json"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
)

// scheduleCommand returns the commands for modules that run on a schedule.
func (s *commands) scheduleCommand() *cobra.Command {
	schedules := &cobra.Command{
		Use:     "schedule",
		Aliases: []string{"schedules"},
		Short:   "List and run scheduled jobs (cron)",
		Long:    "List scheduled modules, or run one now.",
		Example: "  " + s.ProgramName + " schedule list",
		GroupID: session.GroupNode,
		RunE:    session.ShowHelpOrRejectSubcommand,
	}

	list := s.NewRequestCommand(
		"list", "List scheduled modules with their next run, last run and last error", http.MethodGet, "api", "v1",
		"schedule",
	)
	list.Aliases = []string{"ls"}
	list.Example = "  " + s.ProgramName + " schedule list"
	list.RunE = func(cmd *cobra.Command, _ []string) error {
		call := adminclient.Get(url.Values{"namespace": {s.Flags.Namespace}}, "api", "v1", "schedule")
		return s.CallAndShow(cmd, call, s.ThenEndOutput(s.PrintData))
	}

	schedules.AddCommand(session.Confined(list), s.runScheduleCommand(), session.HelpCommand(schedules))
	return schedules
}

func (s *commands) runScheduleCommand() *cobra.Command {
	return session.Confined(&cobra.Command{
		Use:               "run <module>",
		Short:             "Run a module's scheduled hook now",
		Long:              "Run a module's scheduled hook now, on the node at --admin. If the job is running\non any node, waits for that run first. Fails if the new run fails.",
		Example:           "  " + s.ProgramName + " schedule run clean",
		ValidArgsFunction: s.completeNames("module"),
		Args: session.ArgCount(
			1, 1, "schedule run takes the name of one module, as in schedule run clean",
		),
		RunE: func(cmd *cobra.Command, args []string) error {
			request := map[string]string{"module": args[0]}
			if s.Flags.Namespace != "" {
				request["namespace"] = s.Flags.Namespace
			}
			call := adminclient.Post(request, "api", "v1", "schedule", "run")
			return s.CallAndShow(cmd, call, func(json.RawMessage) error { return s.PrintClosingBlankLine() })
		},
	})
}
