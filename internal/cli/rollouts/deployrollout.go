package rollouts

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/plan"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// withoutCanary ends the last line of a deployment that needs no canary.
const withoutCanary = "without a canary, because the changes affect no traffic"

// rollOut rehearses the plan, that is, has live requests replayed against it. It then runs a canary, which serves the
// plan to a share of the traffic, or applies the plan at once if it affects no traffic. With --verify, the
// user's test comes before either.
//
// What the rehearsal finds, and new warnings, are reasons to stop unless --accept lists them. A warning does not
// prevent the rehearsal, which has no effects, so that one run prints all that needs accepting.
func (d *deployment) rollOut() error {
	ctx, stop := signal.NotifyContext(d.cmd.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	report, err := d.rehearse(ctx)
	if err != nil {
		return err
	}

	d.rehearsal = report
	d.effects = report.Effects()
	if err := d.loadRevisions(ctx); err != nil {
		return err
	}

	d.removeBodyExcerpts(report)
	fmt.Fprint(d.NotesWriter(d.cmd), rehearsalLines(report), missingNodesLine(report))
	d.addReasonsForChangedResponses(report)
	d.addReasonsForUntestedChanges(report)
	d.addReasonsForStandbys()
	d.addPrecautionaryReasons()
	if err := d.stopUnlessAccepted(); err != nil {
		return err // the report remains available to candidate status
	}

	if d.verifyCommand != "" {
		return d.verifyAndRollOut(ctx)
	}
	if !affectsNothing(report) {
		return d.runCanary(ctx)
	}
	if _, err := d.client.AbortCandidate(ctx, report.ID); err != nil {
		return fmt.Errorf("end the rehearsal: %w", err)
	}
	return d.applyNow(withoutCanary)
}

// rehearse runs a rehearsal of the plan to its end, and returns its report. If it fails because of changes by others,
// it sets d.overtaken.
func (d *deployment) rehearse(ctx context.Context) (*candidate.Report, error) {
	query := url.Values{"rehearse": {d.rehearsalDuration.String()}}
	const noOwnRehearsal = ""
	rehearsal, err := d.startAfterOtherCandidates(ctx, noOwnRehearsal, query)
	if err != nil {
		return nil, err
	}

	if d.describeUnacceptedStopReasons() != "" {
		d.notef("the new warnings will stop this deployment; the rehearsal may find more reasons")
	}

	d.notef("rehearsing for %s", display.Duration(d.rehearsalDuration))
	if err := rehearsal.awaitFinalReport(ctx); err != nil {
		d.overtaken = rehearsal.endedByOthers
		return nil, err
	}

	report := rehearsal.report
	if report.State != candidate.Over || report.Coverage == nil {
		d.overtaken = report.State == candidate.Broken // the stored resources have changed meanwhile
		return nil, errors.New(strings.TrimSuffix("the rehearsal has no result: "+report.Reason, ": "))
	}
	return report, nil
}

// startAfterOtherCandidates starts a candidate (a rehearsal or canary) as soon as no other is in the way, and gives up
// after --deadline. ownRehearsalID is "" if this deployment has not rehearsed yet.
func (d *deployment) startAfterOtherCandidates(
	ctx context.Context, ownRehearsalID string, query url.Values,
) (*waiter, error) {
	ctx, cancel := context.WithTimeout(ctx, d.deadline)
	defer cancel()
	announced := ""
	for {
		blocker, err := d.otherCandidate(ctx, ownRehearsalID)
		if err != nil {
			return nil, err
		}

		pause := pollInterval
		if blocker == "" {
			w, err := d.startCandidate(query)
			if adminclient.CauseOf(err) != resource.CandidateActive {
				return w, err
			}
			// The other candidate has just begun, or the token may not see it. Retry slowly, because each attempt makes
			// the server check all changes.
			blocker = "another rehearsal or canary"
			pause = 5 * pollInterval
		}

		if blocker != announced {
			announced = blocker
			d.notef("waiting for %s", blocker)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return nil, fmt.Errorf("gave up waiting for %s; see %s candidate list", blocker, d.ProgramName)
		}
	}
}

// startCandidate makes one attempt to start a candidate. A signal does not interrupt it, because that could leave the
// candidate behind.
func (d *deployment) startCandidate(query url.Values) (*waiter, error) {
	report, err := startCandidate(d.cmd.Context(), d.plan, d.client, query)
	if err != nil {
		// A canary that did start would already serve requests.
		d.outcomeUnknown = query.Has("canary") && !certainlyHadNoEffect(err)
		return nil, err
	}
	return &waiter{commands: d.commands, cmd: d.cmd, client: d.client, report: report}, nil
}

// otherCandidate describes an active candidate that the plan has to wait for, or returns "".
func (d *deployment) otherCandidate(ctx context.Context, ownID string) (string, error) {
	project := d.plan.Files.Project
	other, err := d.findCandidateInTheWay(ctx, d.client, ownID)
	if other != nil && other.Project == project { // a node that lags still lists those that this command has ended
		other, err = d.findCandidateInTheWay(ctx, d.client.WithStrongConsistency(), ownID)
	}

	switch {
	case other == nil:
		return "", err
	case other.Project == project: // earlier ones were aborted before the plan was made
		d.overtaken = true
		return "", fmt.Errorf("another deployment of project %s has begun meanwhile", project)
	case other.Project == "":
		return "the " + other.Mode + " in " + candidate.DescribeScope(other.Namespace), nil
	default:
		return "the " + other.Mode + " of project " + other.Project, nil
	}
}

// findCandidateInTheWay returns the first active candidate of someone else whose requests the plan may affect, or nil.
func (d *deployment) findCandidateInTheWay(
	ctx context.Context, client *adminclient.Client, ownID string,
) (*candidate.Report, error) {
	reports, err := client.Candidates(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the candidates: %w", err)
	}

	for _, r := range reports {
		if r.ID != ownID && isActive(&r) && mayAffect(d.plan, r.Namespace) {
			return &r, nil
		}
	}
	return nil, nil
}

// mayAffect reports whether the changes can reach the requests of a namespace. "" stands for all namespaces.
func mayAffect(p *plan.Plan, namespace string) bool {
	return namespace == "" || slices.ContainsFunc(p.Effects.PerOperation, func(e adminapi.Effect) bool {
		switch {
		case e.Action == adminapi.Unchanged:
			return false
		case e.Kind == "namespace":
			return e.Key["name"] == namespace || e.Action != adminapi.Changed
		}
		return e.Key["namespace"] == namespace || e.Kind == "domain" || e.Kind == "token"
	})
}
