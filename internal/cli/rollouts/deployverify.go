package rollouts

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/plan"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

const (
	// tokenVariable passes the canary's token to the command of --verify.
	tokenVariable = "DGATE_CANARY_TOKEN" //nolint:gosec // a name, not a credential
	// maxVerifyTimeout keeps the canary's hold within the server's limit of 24 hours.
	maxVerifyTimeout = 23 * time.Hour
	// holdMargin is by how much the server's patience with a held canary exceeds --verify-timeout.
	holdMargin = 2 * time.Minute
	// nodesGrace is how long to wait for all nodes to get the canary. A dead node must not block deployments.
	nodesGrace = 30 * time.Second
	// countsDelay is how long the counts of other nodes usually need to reach a report.
	countsDelay = 3 * time.Second
)

var errInterrupted = errors.New("the verification was interrupted")

func (d *deployment) checkVerifyFlags() error {
	flags := d.cmd.Flags()
	switch {
	case flags.Changed("verify") && strings.TrimSpace(d.verifyCommand) == "": // as from an unset variable
		return errors.New("--verify needs a command, such as 'sh verify.sh'")
	case flags.Changed("verify-timeout") && !flags.Changed("verify"):
		return errors.New("--verify-timeout needs --verify")
	case d.verifyTimeout < time.Second || d.verifyTimeout > maxVerifyTimeout:
		return errors.New("--verify-timeout must be from 1s to 23h")
	}
	return nil
}

// withoutAdminCredentials removes the credentials for the admin API from an environment.
func withoutAdminCredentials(environ []string) []string {
	return slices.DeleteFunc(environ, func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		// Windows ignores the case of names.
		return strings.EqualFold(name, "DGATE_ADMIN_TOKEN") || strings.EqualFold(name, "DGATE_ADMIN_AUTH")
	})
}

// verifyAndRollOut starts a canary that only requests with a token get, and runs the user's test with that token. If
// the test passes, the same canary goes on to serve clients, or is promoted at once if it affects no traffic.
func (d *deployment) verifyAndRollOut(ctx context.Context) error {
	d.noteNewCollections()
	d.noteChangedCaches(ctx)
	d.noteHostsWithoutCertificates(ctx)

	token := rand.Text()
	canary, err := d.startAfterOtherCandidates(ctx, d.rehearsal.ID, d.heldCanaryQuery(token))
	if err != nil {
		return fmt.Errorf("start the canary for --verify: %w", err)
	}

	v := &verification{deployment: d, canary: canary, token: token}
	if err := v.runOrAbort(ctx); err != nil {
		return err
	}

	if affectsNothing(d.rehearsal) {
		return v.promote()
	}
	if err := v.serveClients(); err != nil {
		return err
	}
	return d.followCanary(ctx, canary)
}

// heldCanaryQuery returns the options of a canary that serves no client, and that the server aborts if this command is
// killed.
func (d *deployment) heldCanaryQuery(token string) url.Values {
	return url.Values{
		"canary":    {"0"},
		"canaryBy":  {d.canaryBy},
		"tokenHash": {candidate.HashToken(token)},
		"hold":      {(d.verifyTimeout + holdMargin).String()},
	}
}

// verification is the part of a deployment in which its canary serves only the user's test.
type verification struct {
	*deployment
	canary     *waiter
	token      string
	command    *shellCommand // nil until it has started
	testFailed bool
}

// runOrAbort runs the test. Unless that passes, it aborts the canary and stops the command.
func (v *verification) runOrAbort(ctx context.Context) error {
	// The command has its own process group, so after a hangup it would run on without a time limit. The rest of a
	// deployment leaves SIGHUP alone, so that a canary outlives an SSH connection. nohup makes a program ignore it.
	if !signal.Ignored(syscall.SIGHUP) {
		var stop context.CancelFunc
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer stop()
	}

	// The command is stopped last, so that the abort does not wait for one that ignores the signal.
	defer v.stopCommand()
	if err := v.run(ctx); err != nil {
		return v.abort(err)
	}
	return nil
}

// run runs the command, and returns nil if it has succeeded and has used the token.
func (v *verification) run(ctx context.Context) error {
	// A node sends its counts only once it serves the canary. Until then, the test would see the live version there.
	hasAllNodes := func(r *candidate.Report) bool { return len(r.Nodes) > 0 && len(r.Missing) == 0 }
	if err := v.watchCanary(ctx, nodesGrace, hasAllNodes); err != nil {
		return err
	}
	if missing := v.canary.report.Missing; len(missing) > 0 {
		v.notef("these nodes may not know the token yet: %s", strings.Join(missing, ", "))
	}

	v.notef("verifying: only requests with the token get these changes")
	if err := v.runCommand(ctx); err != nil {
		return err
	}
	return v.checkTokenUse(ctx)
}

// runCommand runs the command until it exits. After an error, it may still be running.
func (v *verification) runCommand(ctx context.Context) (err error) {
	//nolint:forbidigo // the command inherits the caller's environment, which has no variable of --envfile
	env := append(withoutAdminCredentials(os.Environ()), tokenVariable+"="+v.token)
	if v.command, err = startShellCommand(v.verifyCommand, env, v.Stderr); err != nil {
		return fmt.Errorf("start the command of --verify: %w", err)
	}

	v.canary.hidesProgress = true
	defer func() { v.canary.hidesProgress = false }()
	isOver := func(*candidate.Report) bool { return v.command.hasExited() || v.command.wantsTerminal.Load() }
	if err := v.watchCanary(ctx, v.verifyTimeout, isOver); err != nil {
		return err
	}

	switch {
	case v.command.wantsTerminal.Load():
		return v.fail("the command has tried to use the terminal, as for a password; make it run without prompts")
	case !v.command.hasExited():
		return v.fail("the command has not ended within " + display.Duration(v.verifyTimeout) + " (--verify-timeout)")
	case v.command.err != nil:
		return v.fail("the command has ended with " + v.command.err.Error())
	}
	return nil
}

// checkTokenUse requires that a request has carried the token. Otherwise the command has tested the live version.
func (v *verification) checkTokenUse(ctx context.Context) error {
	began := time.Now()
	hasCounts := func(r *candidate.Report) bool { return r.TokenRequests > 0 && time.Since(began) > countsDelay }
	if err := v.watchCanary(ctx, finalGrace, hasCounts); err != nil {
		return err
	}

	// This stops nothing, because a test may provoke errors on purpose.
	r := v.canary.report
	if r.TokenFailed > 0 {
		v.notef("%d of %d requests with the token have failed; check that the test expects that",
			r.TokenFailed, r.TokenRequests)
	}

	switch {
	case r.TokenRequests == 0:
		return v.fail(fmt.Sprintf(
			"the command has succeeded, but no request for %s has carried the token; send the cookie %s=$%s",
			candidate.DescribeScope(r.Namespace), candidate.TokenCookie, tokenVariable,
		))
	case r.TokenAffected == 0:
		v.notef("the command has succeeded, but the changes affected none of its requests, so it has not tested them")
	default:
		v.notef("verified: the command has succeeded, and its requests have used the changes")
	}
	return nil
}

// fail records that the test has failed, and returns the error for that.
func (v *verification) fail(why string) error {
	v.testFailed = true
	return session.Exit(exitStopped, "the verification has failed: "+why)
}

// watchCanary polls the canary until done returns true, or for at most limit. It fails if ctx ends, or if the canary is
// no longer the one that this deployment holds.
func (v *verification) watchCanary(ctx context.Context, limit time.Duration, done func(*candidate.Report) bool) error {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	isHeld := func(r *candidate.Report) bool {
		return r.State == candidate.Running && r.TokenHash == candidate.HashToken(v.token)
	}
	err := v.canary.pollUntil(limited, func(r *candidate.Report) bool { return !isHeld(r) || done(r) })

	switch r := v.canary.report; {
	case ctx.Err() != nil:
		return errInterrupted
	case err != nil && limited.Err() == nil:
		return err
	case r.State != candidate.Running:
		v.overtaken = r.Began.IsZero() || r.State == candidate.Broken // see stopAfterAbortedCanary
		text := strings.TrimSuffix("the canary is "+r.State+": "+display.SafeLine(r.Reason), ": ")
		return session.Exit(exitStopped, "the verification was cut short, because "+text)
	case !isHeld(r):
		v.overtaken = true
		return errors.New("the verification was cut short, because the canary's token was replaced")
	}
	return nil
}

// abort aborts the canary, and returns cause with a line that says so. It leaves alone a canary that has ended, or that
// someone else has taken over.
func (v *verification) abort(cause error) error {
	if v.overtaken || v.canary.report.State != candidate.Running {
		return cause
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(v.cmd.Context()), maxOutage)
	defer cancel()

	abort := v.client.AbortCandidate
	if v.testFailed {
		abort = v.client.AbortAfterFailedTest
	}

	var outcome string
	switch _, err := abort(ctx, v.canary.report.ID); {
	case err == nil:
		v.outcomeUnknown = false
		outcome = "canary aborted"
	case resource.CodeOf(err) == resource.NotFound:
		v.overtaken = true
		outcome = "the canary has ended meanwhile"
	default:
		outcome = fmt.Sprintf(
			"the canary may still be running; stop it with %s candidate abort: %v", v.ProgramName, err,
		)
	}
	return session.Exit(session.ExitCode(cause), cause.Error()+"\n"+outcome)
}

func (v *verification) stopCommand() {
	if v.command != nil {
		v.command.stop()
	}
}

// serveClients gives the verified canary its stages, and removes its token, which the test may have put into logs.
// Starting a canary anew would instead revive one that someone has just aborted.
func (v *verification) serveClients() error {
	query := v.canaryQuery()
	query.Set("tokenHash", "")

	report, err := v.client.AdjustCanary(v.cmd.Context(), v.canary.report.ID, query)
	if err != nil {
		return v.abortAfterFailedRequest("continue the canary", err)
	}
	v.canary.report = report
	return nil
}

// promote applies the changes of the verified canary.
func (v *verification) promote() error {
	effects, err := v.client.PromoteCandidate(v.cmd.Context(), v.canary.report.ID)
	if err != nil {
		return v.abortAfterFailedRequest("promote the canary", err)
	}

	if err := plan.PrintApplied(v.Session, v.cmd, []uint64{effects.Index}); err != nil {
		v.outcomeUnknown = true
		return err
	}
	v.noteLive(withoutCanary)
	return nil
}

// abortAfterFailedRequest is [verification.abort] after a request that may have given clients the changes.
func (v *verification) abortAfterFailedRequest(action string, err error) error {
	v.outcomeUnknown = !certainlyHadNoEffect(err) && resource.CodeOf(err) != resource.NotFound
	return v.abort(fmt.Errorf("%s: %w", action, err))
}
