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
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/plan"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

const (
	// deployShares end at 90%, so that a baseline remains to compare with.
	deployShares = "5,25,90"
	// deployMax4xx is by how much the share of 4xx responses may rise.
	deployMax4xx = 0.05
)

// rollOut rehearses the plan, and then commits it or runs its canary. A warning does not prevent the rehearsal, which
// has no effects, so that one run prints all that needs accepting.
func (d *deployment) rollOut() error {
	ctx, stop := signal.NotifyContext(d.cmd.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	w, err := d.start(ctx, "", url.Values{"rehearse": {d.rehearse.String()}})
	if err != nil {
		return err
	}
	if d.unaccepted() != "" {
		d.say("the new warnings will stop this deployment; the rehearsal may find more reasons")
	}
	d.say("rehearsing for %s", display.Duration(d.rehearse))
	if err := w.endOfRehearsal(ctx); err != nil {
		return err
	}
	r := w.report
	if r.State != candidate.Over || r.Coverage == nil {
		return errors.New(strings.TrimSuffix("the rehearsal has no result: "+r.Reason, ": "))
	}
	d.hideBodies(r)
	fmt.Fprint(d.Notes(d.cmd), d.rehearsalLines(r), missing(r))
	d.checkResponses(r)
	d.checkCoverage(r)
	if err := d.stopUnlessAccepted(); err != nil {
		return err // the report stays for candidate status
	}
	if !affectsNothing(r) {
		return d.runCanary(ctx, r)
	}
	if _, err := d.client.Abort(ctx, r.ID); err != nil {
		return fmt.Errorf("end the rehearsal: %w", err)
	}
	return d.commit("without a canary, because the changes affect no traffic")
}

func (d *deployment) runCanary(ctx context.Context, rehearsal *candidate.Report) error {
	query := url.Values{
		"canary": {deployShares}, "canaryBy": {d.by}, "step": {d.step.String()}, "expect": d.expectations(),
		"max4xx": {candidate.Percent(deployMax4xx)}, "maxLatency": {d.maxLatency.String()},
	}
	awaited := d.awaited(rehearsal)
	if len(awaited) == 0 {
		query.Set("minRequests", "0")
	}
	for _, c := range rehearsal.Changes {
		if c.Kind == "collection" && c.Action == adminapi.Created {
			d.say("%s takes no writes during the canary; deploy it first if modules write there", keyOfChange(c))
		}
	}
	w, err := d.start(ctx, rehearsal.ID, query)
	if err != nil {
		return err
	}
	d.say("running a canary in steps of %s", display.Duration(d.step))
	d.say("%s are served by these changes", candidate.Portion(w.report.Share, d.by))
	err = w.canary(ctx, d.deadline)
	r := w.report
	if r.State == candidate.Promoted {
		d.sayLive("after a rehearsal and a canary")
		return nil
	}
	if d.unsettled = r.State == candidate.Running; d.unsettled || ctx.Err() != nil {
		return err
	}
	if r.Waiting != "" && r.Canary.Requests < candidate.Enough { // the deadline has passed
		for _, c := range awaited {
			d.addUntested(keyOfChange(c), c.Action)
		}
	}
	d.checkRejections(r)
	return session.Exit(exitStopped, d.unaccepted())
}

// checkRejections offers to accept the 4xx responses that have aborted a canary. They may be intended, although the
// rehearsal could not predict them, as for a guard that calls fetch.
func (d *deployment) checkRejections(r *candidate.Report) {
	if !strings.Contains(r.Reason, "got a 4xx status") {
		return
	}
	share := func(g candidate.Group) float64 { return float64(g.Rejected) / float64(max(g.Requests, 1)) }
	for _, c := range r.Routes {
		if key := routeKey(c.Namespace, c.Name); share(c.Canary) > share(c.Live)+deployMax4xx {
			d.addReason("response:"+d.subject(key)+":"+candidate.AnyRejection, key.String()+" rejects more requests")
		}
	}
}

// start starts a candidate as soon as no other is in the way. own is the ID of this deployment's rehearsal, or "".
func (d *deployment) start(ctx context.Context, own string, query url.Values) (*waiter, error) {
	ctx, cancel := context.WithTimeout(ctx, d.deadline)
	defer cancel()
	for announced := ""; ; {
		other, err := d.otherCandidate(ctx, own)
		if err != nil {
			return nil, err
		}
		pause := reportPause
		if other == "" {
			w, err := d.try(query)
			if resource.CodeOf(err) != resource.Conflict || !strings.Contains(err.Error(), "another candidate") {
				return w, err
			}
			// It has just begun, or the token may not see it. Each attempt makes the server check all changes.
			other, pause = "another rehearsal or canary", 5*reportPause
		}
		if other != announced {
			announced = other
			d.say("waiting for %s", other)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return nil, fmt.Errorf("gave up waiting for %s; see %s candidate list", other, d.Name)
		}
	}
}

// try is not interrupted by a signal, which could leave a candidate behind.
func (d *deployment) try(query url.Values) (*waiter, error) {
	report, err := try(d.cmd.Context(), d.plan, d.client, query)
	if err != nil {
		d.unsettled = query.Has("canary") && !isRefusal(err)
		return nil, err
	}
	if !report.Unattended { // a load balancer has chosen an older node this time
		_, err := d.client.Abort(d.cmd.Context(), report.ID)
		return nil, errors.Join(errors.New("this server is too old for deploy: upgrade it, or use apply"), err)
	}
	return &waiter{commands: d.commands, cmd: d.cmd, client: d.client, report: report}, nil
}

// otherCandidate describes an active candidate that the plan has to wait for, or returns "".
func (d *deployment) otherCandidate(ctx context.Context, own string) (string, error) {
	all, err := d.client.Candidates(ctx)
	if err != nil {
		return "", fmt.Errorf("list the candidates: %w", err)
	}
	for _, r := range all {
		switch {
		case r.ID == own || !isActive(&r) || !mayAffect(d.plan, r.Namespace):
		case r.Project == d.plan.Files.Project: // earlier ones were aborted before the plan was made
			return "", fmt.Errorf("another deployment of project %s has begun meanwhile", r.Project)
		case r.Project == "":
			return "the " + r.Mode + " in " + candidate.Scope(r.Namespace), nil
		default:
			return "the " + r.Mode + " of project " + r.Project, nil
		}
	}
	return "", nil
}

// mayAffect reports whether the changes can reach the requests of a namespace. "" stands for all namespaces.
func mayAffect(p *plan.Plan, namespace string) bool {
	return namespace == "" || slices.ContainsFunc(p.Effects.Each, func(e adminapi.Effect) bool {
		switch {
		case e.Action == adminapi.Unchanged:
			return false
		case e.Kind == "namespace":
			return e.Key["name"] == namespace || e.Action != adminapi.Changed
		}
		return e.Key["namespace"] == namespace || e.Kind == "domain" || e.Kind == "token"
	})
}
