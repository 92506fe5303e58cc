package rollouts

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/plan"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// candidateCommand returns the commands that manage a running rehearsal or canary.
func (s *commands) candidateCommand() *cobra.Command {
	candidates := &cobra.Command{
		Use: "candidate", Short: "Show, promote or abort a rehearsal or canary", GroupID: session.GroupFiles,
		RunE: session.ShowHelpOrRejectSubcommand,
		Example: "  " + s.ProgramName + " apply -f gateway.yaml --canary 5%\n  " + s.ProgramName +
			" candidate promote",
		Long: `Show, promote or abort a candidate: the changes that apply --rehearse or apply
--canary tests on live traffic. Each namespace can have one. If there are
several, select one with -n; -n '*' selects the one that covers all namespaces.`,
	}

	// NewRequestCommand supplies the name, help and argument checks of each subcommand. The RunE that it sets is then
	// replaced.
	status := s.NewRequestCommand(
		"status", "Show how the candidate affects requests on all nodes", http.MethodGet, "candidate",
	)
	status.Example = "  " + s.ProgramName + " candidate status"
	s.addShowBodiesFlag(status)
	status.RunE = s.runCandidateStatus

	list := s.NewRequestCommand("list", "List the candidates", http.MethodGet, "candidates")
	list.Example = "  " + s.ProgramName + " candidate list"
	list.RunE = s.runCandidateList

	promote := s.NewRequestCommand(
		"promote", "Apply the candidate to all clients", http.MethodPost, "candidate", "promote",
	)
	s.AddStrictFlags(promote)
	promote.RunE = s.runCandidatePromote

	abort := s.NewRequestCommand("abort", "Discard the candidate", http.MethodDelete, "candidate")
	abort.Example = "  " + s.ProgramName + " candidate abort"
	abort.RunE = s.runCandidateAbort

	for _, cmd := range []*cobra.Command{status, list, promote, abort} {
		candidates.AddCommand(session.Confined(cmd))
	}
	candidates.AddCommand(session.HelpCommand(candidates))
	return candidates
}

func (s *commands) runCandidateStatus(cmd *cobra.Command, _ []string) error {
	show := session.DecodeJSONThen(func(r candidate.Report) error { return s.printReport(cmd, &r) })
	return s.CallAndShow(cmd, s.candidateCall(http.MethodGet), show)
}

func (s *commands) runCandidateList(cmd *cobra.Command, _ []string) error {
	show := session.DecodeJSONThen(func(reports []*candidate.Report) error {
		return s.printCandidates(cmd, slices.DeleteFunc(reports, s.isInOtherNamespace))
	})
	return s.CallAndShow(cmd, adminclient.Get(nil, "candidates"), show)
}

// isInOtherNamespace reports whether a candidate is limited to another namespace than the one that -n selects.
func (s *commands) isInOtherNamespace(r *candidate.Report) bool {
	isOne := func(namespace string) bool { return namespace != "" && namespace != session.AllNamespaces }
	return isOne(s.Flags.Namespace) && isOne(r.Namespace) && r.Namespace != s.Flags.Namespace
}

func (s *commands) runCandidatePromote(cmd *cobra.Command, _ []string) error {
	show := session.DecodeJSONThen(func(result struct{ Index uint64 }) error {
		_, err := fmt.Fprintf(s.Stdout, "done, at index %d\n", result.Index)
		return err
	})
	if s.WantsMachineOutput(cmd) {
		show = s.ThenEndOutput(s.PrintData)
	}
	return s.CallAndShow(cmd, s.candidateCall(http.MethodPost, "promote"), show)
}

func (s *commands) runCandidateAbort(cmd *cobra.Command, _ []string) error {
	return s.CallAndShow(cmd, s.candidateCall(http.MethodDelete), func(json.RawMessage) error {
		_, err := fmt.Fprintln(s.NotesWriter(cmd), "aborted: all clients are served as before")
		return err
	})
}

// candidateCall returns a request about the candidate that -n selects.
func (s *commands) candidateCall(method string, path ...string) adminclient.Call {
	call := adminclient.Call{Method: method, Path: append([]string{"candidate"}, path...)}
	if s.Flags.Namespace != "" {
		call.Query = url.Values{"namespace": {s.Flags.Namespace}}
	}
	return call
}

// checkRunningCanaries runs when the files match the stored resources. It warns if a running canary would still change
// one of their resources, as happens after the Git commit that started the canary was reverted. With failIfFound, that
// is an error. prune is the flag --prune.
func (s *commands) checkRunningCanaries(
	ctx context.Context,
	client *adminclient.Client,
	p *plan.Plan,
	prune, failIfFound bool,
) error {
	reports, err := client.Candidates(ctx)
	if err != nil {
		return fmt.Errorf("list the candidates: %w", err)
	}

	listed := map[string]bool{}
	namespaces := map[string]bool{s.Flags.Namespace: true}
	for _, e := range p.Effects.PerOperation {
		listed[plan.FormatName(e.Kind, e.Key)] = true
		namespaces[e.Key["namespace"]] = true
	}

	// A change of the canary matters if the files list its resource, or if it creates one that --prune would delete.
	matters := func(c candidate.Change) bool {
		namespace := c.Key["namespace"]
		prunesKind := prune && (p.Files.ListedKinds[c.Kind] || p.Files.Project != "")
		createsInScope := c.Action == adminapi.Created && namespace != "" && namespaces[namespace]
		return listed[plan.FormatName(c.Kind, c.Key)] || (prunesKind && createsInScope)
	}

	for _, r := range reports {
		changeIndex := slices.IndexFunc(r.Changes, matters)
		if changeIndex < 0 || r.Mode != candidate.Canary || r.State != candidate.Running {
			continue
		}

		text := fmt.Sprintf(
			"a running canary still changes %s, and may be promoted; to stop it, run %s candidate abort",
			plan.FormatName(r.Changes[changeIndex].Kind, r.Changes[changeIndex].Key), s.ProgramName,
		)
		if failIfFound {
			return errors.New(text)
		}
		s.Warn(lint.CanaryStillRunning.New("%s", text))
	}
	return s.FailIfStrictWarnings()
}

func (s *commands) addShowBodiesFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(
		&s.showBodies, "show-bodies", false,
		"print a rehearsal's excerpts of response bodies even if the output is not a terminal",
	)
}

// removeBodyExcerpts removes the excerpts of response bodies, unless the output is a terminal or --show-bodies is set.
// That keeps the data of clients out of CI logs, whose readers need no role on the gateway.
func (s *commands) removeBodyExcerpts(reports ...*candidate.Report) {
	if s.StdoutIsTerminal || s.showBodies {
		return
	}
	for _, r := range reports {
		for _, f := range r.Findings {
			for i := range f.Examples {
				f.Examples[i].Body = candidate.BodyDiff{}
			}
		}
	}
}

func (s *commands) printCandidates(cmd *cobra.Command, reports []*candidate.Report) error {
	s.removeBodyExcerpts(reports...)
	if s.WantsMachineOutput(cmd) {
		return s.PrintValue(reports)
	}

	var text strings.Builder
	for _, r := range reports {
		text.WriteString(display.SafeLine(r.Summary()) + "\n")
	}
	if len(reports) == 0 {
		text.WriteString("no candidates\n")
	}
	_, err := fmt.Fprint(s.Stdout, text.String())
	return err
}

// printReport prints a report as text, or in the format of -o.
func (s *commands) printReport(cmd *cobra.Command, r *candidate.Report) error {
	s.removeBodyExcerpts(r)
	if s.WantsMachineOutput(cmd) {
		return s.PrintValue(r)
	}
	_, err := fmt.Fprint(s.Stdout, s.formatReport(r))
	return err
}

// formatReport formats a report for people.
func (s *commands) formatReport(r *candidate.Report) string {
	if r.State == candidate.Promoted {
		return fmt.Sprintf("canary promoted, at index %d\n", r.Index)
	}

	text := r.Mode + " " + r.State
	if r.Reason != "" {
		text += ": " + display.SafeLine(r.Reason)
	}
	if r.Author != "" {
		text += ", by " + display.SafeLine(r.Author)
	}

	if r.Mode == candidate.Canary {
		return text + "\n" + canaryLines(r) + missingNodesLine(r)
	}
	return text + "\n" + rehearsalLines(r) + missingNodesLine(r) + verdictLine(r)
}

// canaryLines formats the counts of a canary and, while it runs on a schedule, its next stage. In a report, Canary is
// the traffic that is served with the changes, and Live the traffic without them.
func canaryLines(r *candidate.Report) string {
	if r.Began.IsZero() && r.Share == 0 { // only the history knows this canary, and it has no counts
		return ""
	}
	if r.Share == 0 && r.TokenHash != "" {
		return "only requests with the token get the changes\n" + tokenLine(r)
	}

	share := candidate.DescribeShare(r.Share, r.By)
	text := fmt.Sprintf("%s; of %d requests, the changes touch %d\n", share, r.Requests, r.Touched)
	text += comparisonLines(r) + rejectedLine(r.Rejected, r.Max4xx)

	if r.Unanswered.Canary > 0 {
		text += fmt.Sprintf(
			"requests still waiting for a response: %d with the changes, %d without\n",
			r.Unanswered.Canary,
			r.Unanswered.Live,
		)
	}
	const anyShare = 0
	return text + tokenLine(r) + latencyLine(r) + emptyStageWarnings(r, anyShare) + nextStageLine(r)
}

// tokenLine formats the counts of the requests with a canary's token. It is "" for a canary without one.
func tokenLine(r *candidate.Report) string {
	if r.TokenHash == "" {
		return ""
	}
	return fmt.Sprintf(
		"requests with the token: %d, of which the changes affect %d\n",
		r.TokenRequests,
		r.TokenAffected,
	)
}

// nextStageLine says what follows the current stage of a canary, and when. It is "" unless the canary is running on a
// schedule.
func nextStageLine(r *candidate.Report) string {
	if r.Schedule == nil || r.State != candidate.Running {
		return ""
	}

	next := "promotion"
	if share, more := r.Schedule.ShareAfter(r.Share); more {
		next = candidate.Percent(share)
	}

	if r.Waiting != "" { // why the canary does not advance, although that is due
		return "next: " + next + "; " + display.SafeLine(r.Waiting) + "\n"
	}
	return fmt.Sprintf("next: %s, in %s\n", next, max(0, time.Until(r.Schedule.Due)).Round(time.Second))
}

// comparisonLines formats the requests and failures of the traffic with and without the changes.
func comparisonLines(r *candidate.Report) string {
	return display.AlignColumns(func(w *tabwriter.Writer) {
		fmt.Fprintf(w, "  with the changes\t%d requests\t%d failed\n", r.Canary.Requests, r.Canary.Failures)
		fmt.Fprintf(w, "  without them\t%d requests\t%d failed\n", r.Live.Requests, r.Live.Failures)
	})
}

func latencyLine(r *candidate.Report) string {
	if r.Latency.Live.P50 == 0 && r.Latency.Canary.P50 == 0 {
		return ""
	}

	format := func(l candidate.Latency) string {
		if l.P50 == 0 {
			return "unknown"
		}
		return fmt.Sprintf("median %.1f ms, p95 %.1f ms", l.P50.Seconds()*1000, l.P95.Seconds()*1000)
	}

	label := "latency"
	if r.MaxLatency > 0 {
		label += " (allowed increase: " + display.Duration(r.MaxLatency) + ")"
	}
	return fmt.Sprintf("%s: %s with the changes; %s without\n", label, format(r.Latency.Canary), format(r.Latency.Live))
}

// emptyStageWarnings warns about each finished stage of at least minShare that has served no request.
func emptyStageWarnings(r *candidate.Report, minShare float64) string {
	advice := "with few clients, use --canary-by request"
	if r.By == candidate.ByRequest {
		advice = "use a longer --step"
	}

	var text strings.Builder
	for _, share := range r.EmptySteps {
		if share >= minShare {
			fmt.Fprintf(&text, "warning: the step of %s served no request; %s\n", candidate.Percent(share), advice)
		}
	}
	return text.String()
}

// rejectedLine formats the numbers of 4xx responses. limit is their allowed increase, or nil if they are not judged.
func rejectedLine(n candidate.ByGroup, limit *float64) string {
	if n.Canary == 0 {
		return ""
	}

	if limit != nil {
		return fmt.Sprintf(
			"4xx responses (allowed increase: %s): %d with the changes, %d without\n", candidate.Percent(*limit),
			n.Canary, n.Live,
		)
	}
	return fmt.Sprintf("4xx responses (not counted as errors): %d with the changes, %d without\n", n.Canary, n.Live)
}

// maxUntestedShown is how many untested resources a report names.
const maxUntestedShown = 50

// rehearsalLines formats what a rehearsal has found, and what it could not decide or test. A request is decided if the
// rehearsal knows whether it would change, and touched if the changes affect it.
func rehearsalLines(r *candidate.Report) string {
	var text strings.Builder
	switch {
	case r.State == candidate.Over && r.Decided+r.Skipped == 0 && len(r.Undecided) == 0:
		text.WriteString("no requests were received, so the changes are untested\n")
	case r.Decided == 0 && r.Touched > 0:
		text.WriteString("no request was decided\n")
	case r.Changed == 0:
		fmt.Fprintf(&text, "0 of %d requests would change\n", r.Decided)
	default:
		fmt.Fprintf(&text, "%d of %d requests would change:\n", r.Changed, r.Decided)
	}

	text.WriteString(findingLines(r))
	for _, reason := range slices.Sorted(maps.Keys(r.Undecided)) {
		fmt.Fprintf(&text, "%d more cannot be decided: %s\n", r.Undecided[reason], display.SafeLine(reason))
	}
	if r.Skipped > 0 {
		fmt.Fprintf(&text, "%d more were skipped because of load\n", r.Skipped)
	}

	return text.String() + untestedLines(r)
}

// untestedLines names the changes that a rehearsal has not tested, apart by whether a request may have used them.
func untestedLines(r *candidate.Report) string {
	uncompared := map[string]bool{}
	for _, c := range r.Uncompared {
		uncompared[c.Name()] = true
	}
	unused := slices.DeleteFunc(slices.Clone(r.Untested), func(c candidate.Change) bool { return uncompared[c.Name()] })

	return changeLines("not compared, because its requests were not decided", r.Uncompared) +
		changeLines("not exercised by any request", unused)
}

func changeLines(label string, changes []candidate.Change) string {
	var text strings.Builder
	for _, c := range changes[:min(len(changes), maxUntestedShown)] {
		fmt.Fprintf(&text, "%s: %s\n", label, plan.FormatName(c.Kind, c.Key))
	}
	if more := len(changes) - maxUntestedShown; more > 0 {
		fmt.Fprintf(&text, "%s: %d more, which -o json lists\n", label, more)
	}
	return text.String()
}

// findingLines lists the differences that a rehearsal has found, with examples: first those that clients would notice,
// then those that are only in upstream requests or settings.
func findingLines(r *candidate.Report) string {
	var responseLines, upstreamLines strings.Builder
	if r.Impact == candidate.ImpactResponse {
		fmt.Fprintf(
			&responseLines, "%d would get a different response or write different data\n", r.Changed-r.ChangedUpstream,
		)
	}
	if r.ChangedUpstream > 0 {
		fmt.Fprintf(&upstreamLines, "%d differ only in the upstream request or a setting\n", r.ChangedUpstream)
	}

	for _, finding := range r.Findings {
		if finding.Impact == candidate.ImpactUpstream {
			writeFinding(&upstreamLines, finding)
		} else {
			writeFinding(&responseLines, finding)
		}
	}
	return responseLines.String() + upstreamLines.String()
}

func writeFinding(w *strings.Builder, finding candidate.Finding) {
	fmt.Fprintf(w, "%7d  %s\n", finding.Count, display.SafeLine(finding.Text))
	for _, example := range finding.Examples {
		line := strings.TrimSuffix(example.Method+" "+example.URL+": "+example.Detail, ": ")
		fmt.Fprintf(w, "         %s\n", display.SafeLine(line))
		if body := example.Body; body != (candidate.BodyDiff{}) {
			fmt.Fprintf(w, "           - %s\n           + %s\n", bodyLine(body.Old), bodyLine(body.New))
		}
	}
}

func bodyLine(excerpt string) string {
	return display.SafeLine(strings.NewReplacer("\n", `\n`, "\r", `\r`, "\t", `\t`).Replace(excerpt))
}

func verdictLine(r *candidate.Report) string {
	switch {
	case r.Verdict == "":
		return ""
	case len(r.Reasons) > 0 && r.Verdict == candidate.Changed:
		return "responses may change too: " + display.SafeLine(strings.Join(r.Reasons, "; ")) + "\nverdict: changed\n"
	case len(r.Reasons) > 0:
		return "verdict: " + display.SafeLine(r.Verdict+": "+strings.Join(r.Reasons, "; ")) + "\n"
	}
	return "verdict: " + display.SafeLine(r.Verdict) + "\n"
}

// missingNodesLine names the nodes whose results a report lacks.
func missingNodesLine(r *candidate.Report) string {
	if len(r.Missing) == 0 {
		return ""
	}
	return "results are incomplete for these nodes: " + display.SafeLine(strings.Join(r.Missing, ", ")) + "\n"
}
