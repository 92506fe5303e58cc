package reports

import (
	"encoding/json"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/lib/duration"
	"github.com/dgate-io/caddy-dgate/internal/lib/timestamp"
)

// statsFlags are the help texts of the flags of stats, which are named like the parameters of the admin API.
var statsFlags = map[string]string{
	"since":    "start of the range: a `duration` before now, or an RFC 3339 time (default 1h)",
	"until":    "end of the range: a `duration` before now, or an RFC 3339 time (default now)",
	"step":     "minimum `duration` of a row",
	"route":    "only the route with this `name`",
	"service":  "only the service with this `name`",
	"consumer": "only the consumer or user with this `name`",
	"key":      "only the key with this `name`",
	"id":       "only the request with this `ID`; --since then defaults to 24h",
	"module":   "only the scheduled module with this `name`",
	"status":   "only this `status`, such as 429 or 5xx",
	"sort":     "`order`: failures (default) or requests",
	"limit":    "maximum `number` of rows, up to 1000",
}

// statsCommand returns the commands that show the statistics of all nodes.
func (s *commands) statsCommand() *cobra.Command {
	// stats itself, whose name is empty here, shows the time series.
	stats := s.statsSubcommand(
		"", "Show requests, errors and latency of the last 24 hours", session.DecodeJSONThen(s.printSeries),
		"since", "until", "step", "route", "service",
	)
	stats.Use = "stats"
	stats.GroupID = session.GroupNode
	stats.Long = `Show requests, status classes and latency over time, from all nodes: of all
namespaces that you may read, or of one namespace, route or service. The counts of
a service are its upstream attempts. -o json prints the response of the admin API.`
	stats.Example = "  " + s.ProgramName + " stats --since 6h --route shop\n  " + s.ProgramName +
		" stats routes\n  " + s.ProgramName + " stats failures --status 429"
	stats.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			return session.UnknownSubcommandError(cmd, args[0])
		}
		return nil
	}

	stats.AddCommand(s.statsListCommands()...)
	stats.AddCommand(session.HelpCommand(stats))
	return stats
}

// statsListCommands returns the subcommands of stats, each of which prints one kind of list.
func (s *commands) statsListCommands() []*cobra.Command {
	rankingPrinter := func(firstColumns string) func(json.RawMessage) error {
		return session.DecodeJSONThen(func(r traffic.Ranking) error { return s.printRanking(firstColumns, r) })
	}
	rankingParams := []string{"since", "until", "sort", "limit"}
	return []*cobra.Command{
		s.statsSubcommand("routes", "List the routes that fail most", rankingPrinter("ROUTE"), rankingParams...),
		s.statsSubcommand("services", "List the services that fail most", rankingPrinter("SERVICE"), rankingParams...),
		s.statsSubcommand(
			"instances", "List errors and latency for each upstream of a service", rankingPrinter("SERVICE\tADDRESS"),
			"since", "until", "service", "sort", "limit",
		),
		s.statsSubcommand(
			"keys", "List when API keys were last used", session.DecodeJSONThen(s.printKeyUses), "consumer", "key",
		),
		s.statsSubcommand(
			"failures", "List failed requests", session.DecodeJSONThen(s.printFailures),
			"since", "until", "route", "service", "consumer", "status", "id", "limit",
		),
		s.statsSubcommand(
			"events", "List reloads, and background tasks that failed or recovered",
			session.DecodeJSONThen(s.printEvents), "since", "until", "limit",
		),
		s.statsSubcommand(
			"runs", "List the last runs of scheduled modules", session.DecodeJSONThen(s.printRuns), "module", "limit",
		),
		s.statsSubcommand(
			"upstreams", "List the upstreams that are unhealthy on any node", session.DecodeJSONThen(s.printUpstreams),
		),
		s.statsSubcommand(
			"certificates", "List the certificates that expire soon", session.DecodeJSONThen(s.printCertificates),
		),
		s.statsSubcommand(
			"quotas", "List the consumers that have used 80% of a quota",
			session.DecodeJSONThen(s.printQuotas), "limit",
		),
	}
}

// statsSubcommand returns the command for a path below /stats, or with an empty name for the time series. params are
// the query parameters that it offers as flags.
func (s *commands) statsSubcommand(
	name, short string, printTable func(json.RawMessage) error, params ...string,
) *cobra.Command {
	path := strings.Fields("stats " + name)
	cmd := &cobra.Command{
		Use:               name,
		Short:             short,
		Example:           "  " + s.ProgramName + " " + strings.Join(path, " "),
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			query := s.statsQuery(cmd.Flags())
			if s.WantsMachineOutput(cmd) {
				return s.CallAndShow(cmd, adminclient.Get(query, path...), s.ThenEndOutput(s.PrintData))
			}
			if name == "" && !query.Has("step") {
				query.Set("step", stepToFitScreen(query, time.Now()).String())
			}
			return s.CallAndShow(cmd, adminclient.Get(query, path...), printTable)
		},
	}

	for _, param := range params {
		cmd.Flags().String(param, "", statsFlags[param])
	}
	return session.Confined(cmd)
}

// statsQuery returns the query for the namespace and for the flags of stats that the user has set.
func (s *commands) statsQuery(flags *pflag.FlagSet) url.Values {
	query := url.Values{"namespace": {s.Flags.Namespace}}
	flags.Visit(func(f *pflag.Flag) {
		if statsFlags[f.Name] != "" {
			query.Set(f.Name, f.Value.String())
		}
	})
	return query
}

// stepToFitScreen returns the time that one row should cover, so that the range of a query fits on a screen.
func stepToFitScreen(query url.Values, now time.Time) time.Duration {
	const rows = 24
	ago := func(param string, fallback time.Duration) time.Duration {
		if d, err := duration.Parse(query.Get(param)); err == nil {
			return min(d, traffic.Retention)
		}
		if t, err := timestamp.Parse(query.Get(param)); err == nil {
			return min(now.Sub(t), traffic.Retention)
		}
		return fallback // the server reports an invalid value
	}

	span := ago("since", time.Hour) - ago("until", 0)
	return min(max(span/rows, time.Second), time.Hour)
}
