package reports

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/gateway/explain"
)

// explainCommand returns the command that asks the server how it would route a request.
func (s *commands) explainCommand() *cobra.Command {
	var request explain.Request
	cmd := &cobra.Command{
		Use:     "explain <method> <url>",
		Short:   "Explain how a request would be routed",
		GroupID: session.GroupNode,
		Long: `Explain how a request would be routed: its domain, namespace, route, steps and
upstream URL. Near matches are listed with the reason why they do not apply.

No request is sent and no script runs. Conditions are evaluated against the
original request, without changes made by earlier steps.`,
		Example:           "  " + s.ProgramName + " explain GET shop.example.com/cart/7 -H 'Accept: text/html'",
		ValidArgsFunction: cobra.NoFileCompletions,
		Args: session.ArgCount(
			2,
			2,
			"explain takes a method and a URL, as in explain GET http://localhost/hello",
		),
		RunE: func(cmd *cobra.Command, args []string) error {
			request.Method = args[0]
			request.URL = args[1]
			request.Namespace = s.Flags.Namespace
			show := session.DecodeJSONThen(func(a explain.Answer) error {
				_, err := fmt.Fprint(s.Stdout, formatExplanation(a))
				return err
			})
			if s.WantsMachineOutput(cmd) {
				show = s.ThenEndOutput(s.PrintData)
			}
			return s.CallAndShow(cmd, adminclient.Post(request, "api", "v1", "explain"), show)
		},
	}

	cmd.Flags().StringArrayVarP(
		&request.Headers, "header", "H", nil, "request `header`, such as 'Accept: text/html'; may be repeated",
	)
	cmd.Flags().StringVar(&request.Body, "body", "", "request `body`, for conditions that read it")
	return session.Confined(cmd)
}

// formatExplanation formats the server's explanation for people.
func formatExplanation(answer explain.Answer) string {
	text := answer.Method + " " + display.SafeLine(answer.URL) + "\n"
	if answer.Error != "" {
		text += fmt.Sprintf(
			"%d %s: %s\n",
			answer.Status,
			http.StatusText(answer.Status),
			display.SafeLine(answer.Error),
		)
	}

	text += "\n" + display.AlignColumns(func(w *tabwriter.Writer) { writeRoutingRows(w, answer) })
	if len(answer.Others) == 0 {
		return text
	}
	return text + "\nnear matches:\n" + display.AlignColumns(func(w *tabwriter.Writer) {
		for _, nearMatch := range answer.Others {
			fmt.Fprintf(
				w,
				"  %s %s\t%s\n",
				nearMatch.Kind,
				display.SafeLine(nearMatch.Namespace+"/"+nearMatch.Name),
				display.SafeLine(nearMatch.Why),
			)
		}
	})
}

// writeRoutingRows writes a table row for each thing that the request passes, from its domain to its upstreams.
func writeRoutingRows(w *tabwriter.Writer, answer explain.Answer) {
	// A row without a value is left out.
	row := func(name, value, detail string) {
		if value != "" {
			fmt.Fprintln(w, strings.TrimRight(name+"\t"+display.SafeLine(value)+"\t"+display.SafeLine(detail), "\t"))
		}
	}

	if answer.Domain != nil {
		row("domain", answer.Domain.Name, strings.Join(answer.Domain.Patterns, ", "))
	}
	row("namespace", cmp.Or(answer.Namespace, "none"), answer.Because) // why that namespace was selected
	if answer.Route != nil {
		matched := strings.Join(answer.Route.Methods, ",") + " " + answer.Route.Host + answer.Route.Path
		if answer.Route.When != "" {
			matched += " when " + answer.Route.When
		}
		row("route", answer.Route.Name, matched)
	}

	for i, step := range answer.Steps {
		row(fmt.Sprintf("step %d", i+1), stepName(step), describeStep(step))
	}
	row("module", answer.Module, strings.Join(answer.Hooks, ", "))
	row("service", answer.Service, "")
	for _, url := range answer.Upstreams {
		row("upstream", url, "")
	}

	// A split divides the route's requests between services. The steps of each follow the common ones.
	for _, part := range answer.Split {
		row(fmt.Sprintf("share %.4g%%", part.Percent), cmp.Or(part.Service, "no service"), part.Error)
		for i, step := range part.Steps {
			row(fmt.Sprintf("  step %d", len(answer.Steps)+i+1), stepName(step), describeStep(step))
		}
		for _, url := range part.Upstreams {
			row("  upstream", url, "")
		}
	}

	for _, note := range answer.Notes {
		row("note", note, "")
	}
}

func stepName(s explain.Step) string {
	switch {
	case s.Module == "":
		return s.Policy
	case s.Policy == "module":
		return "module " + s.Module
	}
	return s.Policy + " with module " + s.Module
}

// describeStep says which resource lists a step, and whether the step runs.
func describeStep(s explain.Step) string {
	text := "of " + s.Of // such as "of route default/shop"
	if len(s.Hooks) > 0 {
		text += ", " + strings.Join(s.Hooks, ", ")
	}

	// A step without a condition is expected to run, so only exceptions are mentioned.
	if s.When == "" {
		switch s.State {
		case explain.Skipped:
			return text + ", skipped: " + s.Why
		case explain.Depends:
			return text + ", depends " + s.Why
		}
		return text
	}

	// For a step with a condition, the state is always shown, followed by the condition.
	stateText := s.State // an unknown state is shown as it is
	switch s.State {
	case explain.Runs:
		stateText = "runs"
	case explain.Skipped:
		stateText = "skipped"
	case explain.Depends:
		stateText = "depends " + s.Why
	}
	return text + ", " + stateText + ": when " + s.When
}
