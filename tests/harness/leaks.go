package harness

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"runtime/pprof"
	"time"
)

// leakPipesVariable tells a Caddy process that it has the pipes of a [leakProbe].
const leakPipesVariable = "DGATE_LEAK_PIPES"

// The file descriptors of those pipes in Caddy. They follow standard error.
const (
	triggerDescriptor = 3
	profileDescriptor = 4
)

// leakProbe gets the profile goroutineleak from a Caddy that this test binary runs. The profile has the goroutines that
// wait for a channel or lock which nothing can reach any more.
//
// It uses pipes, because many tests move, guard or disable the admin endpoint, which also has that profile.
type leakProbe struct {
	trigger *os.File // closing it makes Caddy write the profile
	profile *os.File
}

// attachLeakProbe gives a command the other ends of the pipes. Close its ExtraFiles once it has started.
func attachLeakProbe(cmd *exec.Cmd) (*leakProbe, error) {
	triggerReader, triggerWriter, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	profileReader, profileWriter, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, triggerReader.Close(), triggerWriter.Close())
	}

	cmd.ExtraFiles = []*os.File{triggerReader, profileWriter}
	cmd.Env = append(cmd.Env, leakPipesVariable+"=1")
	return &leakProbe{trigger: triggerWriter, profile: profileReader}, nil
}

// leakedStack matches a record with a stack. The profile also counts Caddy's main goroutine, which ends in an empty
// select statement, but gives it no stack.
var leakedStack = regexp.MustCompile(`(?m)^\d+ @ 0x`)

// check returns an error with the stacks of the leaked goroutines, if there are any. It works once.
func (p *leakProbe) check() error {
	if err := p.trigger.Close(); err != nil {
		return err
	}
	if err := p.profile.SetReadDeadline(time.Now().Add(Patience)); err != nil {
		return err
	}

	profile, err := io.ReadAll(p.profile)
	if err != nil {
		return fmt.Errorf("reading the profile of leaked goroutines: %w", err)
	}
	if len(profile) == 0 {
		return errors.New("no profile of leaked goroutines")
	}
	if leakedStack.Match(profile) {
		return fmt.Errorf("goroutines have leaked:\n%s", profile)
	}
	return nil
}

func (p *leakProbe) close() {
	_ = p.trigger.Close() // check may have closed it
	_ = p.profile.Close()
}

// answerLeakProbe runs in the Caddy process. It writes the profile when the test asks for it.
func answerLeakProbe() {
	if os.Getenv(leakPipesVariable) == "" {
		return
	}
	_ = os.Unsetenv(leakPipesVariable) // a Caddy that this one starts has no pipes

	go func() {
		trigger := os.NewFile(triggerDescriptor, "trigger")
		_, _ = io.Copy(io.Discard, trigger)

		// The test fails if the profile is missing.
		profile := os.NewFile(profileDescriptor, "profile")
		_ = pprof.Lookup("goroutineleak").WriteTo(profile, 1)
		_ = profile.Close()
	}()
}
