// Package rollouts has the commands that put resource files into effect: diff, apply, deploy and candidate.
//
//   - commands.go: the exit codes
//   - apply.go: diff and apply
//   - trial.go: the flags with which apply starts a rehearsal or a canary; trialwait.go: waiting for its end
//   - candidate.go: managing running candidates, and printing their reports
//   - replace.go: aborting the earlier candidates of a project (--replace)
//
// The command deploy:
//
//   - deploy.go: its flags and their defaults, which files it takes, and what it says is live after a failure
//   - deployrollout.go: the order of rehearsal and canary, skipping the canary, and waiting for other candidates
//   - deployfindings.go: stopping for new warnings; deployhosts.go keeps hosts out of their values for --accept
//   - deployrehearsal.go: stopping for changed responses and untested changes
//   - deploydropped.go: finding the paths, methods and hosts that a route loses
//   - deployaccept.go: comparing the reasons to stop with --accept, and printing the others
//   - deployverify.go: holding the canary for the user's test (--verify). verifycommand.go: running that command
//   - deploylimits.go: naming beforehand the changes that the user's test or a canary cannot try
//   - deploygaps.go: saying what a successful deployment has not tested
//   - deploycanary.go: running the canary, and giving up on one with too little traffic
//   - deployupstreams.go: new upstream addresses and credentials, which only a canary can test
//   - deploynoticed.go: all else that an upstream may notice, for --await-upstreams
//   - deployurls.go: added URLs, and standbys; deployrevisions.go: the live versions of resources, and renamings
//   - deployfailures.go: naming what has failed in the canary, instead of offering to skip its test
//   - deployquiet.go: the further values of --accept for routes with few requests
//
// Package plan reads the files and makes the plan, and package session asks for confirmation.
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
