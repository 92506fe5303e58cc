package reports

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/gateway/audit"
)

// auditCommand returns the command that lists all routes with their guards.
func (s *commands) auditCommand() *cobra.Command {
	return session.Confined(&cobra.Command{
		Use:     "audit",
		Short:   "List all routes with their guards, public ones first",
		GroupID: session.GroupNode,
		Long: `List each host, method and path pattern with its guards, public ones first.

A guard is a step that can reject a client because of who it is. Modules and
caddy steps may be guards, and are marked with a question mark unless they have
guard: true. Notes name unguarded routes to a service that is guarded elsewhere,
guards that need a correction, public steps that can respond before a guard,
limits by a placeholder that no step sets, what denyByDefault rejects or would
reject, and sites that let requests avoid a guard or one of their own rules.

It covers all namespaces that you may read, or the one given with -n.`,
		Example:           "  " + s.ProgramName + " audit\n  " + s.ProgramName + " audit -n shop -o json",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			show := session.DecodeJSONThen(s.printAudit)
			if s.WantsMachineOutput(cmd) {
				show = s.ThenEndOutput(s.PrintData)
			}
			query := url.Values{"namespace": {cmp.Or(s.Flags.Namespace, session.AllNamespaces)}}
			return s.CallAndShow(cmd, adminclient.Get(query, "api", "v1", "audit"), show)
		},
	})
}

// printAudit prints a table with a line for each endpoint, which is a path of a route with its methods, and then notes
// about weak spots.
func (s *commands) printAudit(report audit.Report) error {
	hostsByNamespace := map[string]string{}
	for _, n := range report.Namespaces {
		hostsByNamespace[n.Name] = formatHosts(n.Hosts)
	}

	const minWidth, tabWidth, padding, noFlags = 0, 0, 2, 0
	w := tabwriter.NewWriter(s.Stdout, minWidth, tabWidth, padding, ' ', noFlags)
	fmt.Fprintln(w, "ACCESS\tHOSTS\tMETHODS\tPATH\tROUTE\tGUARDS")
	for _, e := range report.Endpoints {
		fmt.Fprintln(w, strings.Join(auditRow(e, hostsByNamespace[e.Namespace]), "\t"))
	}

	for _, note := range slices.Concat(report.Notes, routeNotes(report.Endpoints), denialNotes(report)) {
		fmt.Fprintln(w, "note:", display.SafeLine(note))
	}
	if report.Candidate { // a rehearsal or canary is running
		fmt.Fprintln(w, "note: the changes of the candidate are not listed, and a canary serves them to some clients")
	}
	return w.Flush()
}

// auditRow returns the table cells for an endpoint. namespaceHosts is shown if the endpoint has no hosts of its own.
func auditRow(e audit.Endpoint, namespaceHosts string) []string {
	path := e.Path
	if e.When != "" {
		path += " when " + display.ShortenCell(e.When)
	}
	route := e.Namespace + "/" + e.Route
	if e.Percent != nil { // the route splits its requests, and this is the part for one service
		route += fmt.Sprintf(" (%.4g%% %s)", *e.Percent, cmp.Or(e.Service, "no service"))
	}
	hosts := cmp.Or(formatHosts(e.Hosts), namespaceHosts)

	cells := []string{e.Access, hosts, strings.Join(e.Methods, ","), path, route, formatGuards(e)}
	for i, text := range cells {
		cells[i] = cmp.Or(display.SafeLine(text), "-")
	}
	return cells
}

// formatHosts joins the first three hosts, and counts the rest.
func formatHosts(hosts []string) string {
	const maxShown = 3
	if len(hosts) > maxShown {
		return fmt.Sprintf("%s,+%d", strings.Join(hosts[:maxShown], ","), len(hosts)-maxShown)
	}
	return strings.Join(hosts, ",")
}

// formatGuards names the guards of an endpoint. A question mark follows a step that may or may not be a guard.
func formatGuards(e audit.Endpoint) string {
	var names []string
	for i, g := range e.Guards {
		names = append(names, g.Name)
		if g.Unknown {
			names[i] += "?"
		}
		if g.Partial { // it admits everyone except some clients
			names[i] += " (deny list)"
		}
		if g.When != "" {
			names[i] += " when " + g.When
		}
	}

	if e.Public {
		names = append(names, "public: true")
	}
	return strings.Join(names, ", ")
}

// routeNotes returns up to two notes for each route: that it is unguarded but shares a service with a guarded route,
// and that a guard may not take effect (Caveat).
func routeNotes(endpoints []audit.Endpoint) (notes []string) {
	caveats := caveatsByRoute(endpoints)
	notedSharing := map[string]bool{}
	notedCaveat := map[string]bool{}
	for _, e := range endpoints {
		route := e.Namespace + "/" + e.Route
		if e.SharesServiceWith != "" && !notedSharing[route] {
			notedSharing[route] = true
			notes = append(notes, fmt.Sprintf(
				"route %s has no known guard, but leads to service %s like the guarded route %s", route,
				cmp.Or(e.SharedService, e.Service), e.SharesServiceWith,
			))
		}
		if e.Caveat != "" && !notedCaveat[route] {
			notedCaveat[route] = true
			notes = append(notes, "route "+route+": "+strings.Join(caveats[route], "; "))
		}
	}
	return notes
}

// caveatsByRoute returns the distinct caveats of each route, whose shares may have different ones.
func caveatsByRoute(endpoints []audit.Endpoint) map[string][]string {
	caveats := map[string][]string{}
	for _, e := range endpoints {
		route := e.Namespace + "/" + e.Route
		for caveat := range strings.SplitSeq(e.Caveat, "; ") {
			if caveat != "" && !slices.Contains(caveats[route], caveat) {
				caveats[route] = append(caveats[route], caveat)
			}
		}
	}
	return caveats
}

// denialNotes returns notes that say, for each namespace, what denyByDefault rejects or would reject.
func denialNotes(report audit.Report) (notes []string) {
	endpointsByNamespace := map[string][]audit.Endpoint{}
	for _, e := range report.Endpoints {
		endpointsByNamespace[e.Namespace] = append(endpointsByNamespace[e.Namespace], e)
	}

	for _, n := range report.Namespaces {
		endpoints := endpointsByNamespace[n.Name]
		denied := deniedRoutes(endpoints)
		switch {
		case n.DenyByDefault:
			for _, e := range denied {
				notes = append(notes, fmt.Sprintf(
					"route %s/%s gets 403, because %s", n.Name, deniedRouteName(e), e.Denial.Reason,
				))
			}
		case len(denied) > 0:
			var routes []string
			for _, e := range denied {
				routes = append(routes, deniedRouteName(e))
			}
			notes = append(notes, fmt.Sprintf(
				"denyByDefault on namespace %s would reject: %s", n.Name, strings.Join(routes, ", "),
			))
		case len(endpoints) > 0:
			notes = append(notes, "denyByDefault on namespace "+n.Name+" would reject nothing")
		}
	}
	return notes
}

// deniedRoutes returns the first endpoint of each route, if it has a denial. endpoints are those of one namespace.
func deniedRoutes(endpoints []audit.Endpoint) (denied []audit.Endpoint) {
	seen := map[string]bool{}
	for _, e := range endpoints {
		if seen[e.Route] {
			continue
		}
		seen[e.Route] = true
		if e.Denial != nil {
			denied = append(denied, e)
		}
	}
	return denied
}

// deniedRouteName names the route of an endpoint that has a denial. The denial may concern only some requests: it can
// depend on the conditions of steps, or apply to one branch of a route that splits its traffic.
func deniedRouteName(e audit.Endpoint) string {
	if !e.Denial.All || e.Percent != nil {
		return e.Route + " (some requests)"
	}
	return e.Route
}
