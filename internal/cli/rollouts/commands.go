// Package rollouts has the commands that put resource files into effect: diff, apply, deploy and candidate.
//
// apply.go has diff and apply. trial.go starts a rehearsal or a canary, and trialwait.go waits for its end.
// candidate.go manages running candidates and prints their reports. replace.go aborts an earlier one (--replace).
// Package plan reads the files and makes the plan, and package session asks for confirmation.
//
// deploy.go has deploy, and deployrollout.go takes it through the rehearsal and the canary. deployfindings.go,
// deployrehearsal.go and deploydropped.go find reasons to stop, which deployaccept.go compares with --accept.
// deploycanary.go runs the canary, deployupstreams.go finds the changes that only a canary can test, and
// deployquiet.go deals with routes that have few requests. deployhosts.go keeps hosts out of the values of --accept.
package rollouts

import (
	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/session"
)

// Exit codes.
const (
	exitDifferences  = 2 // diff or a rehearsal has found differences
	exitAborted      = 2 // the canary that apply has waited for was aborted
	exitStopped      = 2 // deploy has found a reason to stop
	exitInconclusive = 4 // a rehearsal has found no differences, but there may be some
)

// commands builds and runs the commands of this package.
type commands struct {
	*session.Session

	showBodies bool // flag of the commands that report on a rehearsal
}

// Commands returns the top-level commands of this package.
func Commands(sess *session.Session) []*cobra.Command {
	s := &commands{Session: sess}
	return []*cobra.Command{s.applyCommand(), s.candidateCommand(), s.diffCommand(), s.deployCommand()}
}
