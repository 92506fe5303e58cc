package node

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// liveShop returns a shop whose files are applied, and whose quiet routes are in use.
func liveShop(t *testing.T) *shopCopy {
	s := newShop(t, fixture.Start(t, fixture.WithLimits("cpu 10s")), "shop")
	s.edit("")
	s.mustRun("apply -f shop")
	s.send(1, quietPaths...)
	s.send(1, "/export")
	return s
}

// deployWithShortDeadline uses a longer deadline if the machine is too slow for the canary to reach its last step.
func (s *shopCopy) deployWithShortDeadline(flags string) (output string, code int) {
	for deadline := 12 * time.Second; ; deadline *= 2 {
		output, code = s.deploy(fmt.Sprint("--deadline ", deadline, " ", flags))
		if code != 2 || strings.Contains(output, "too few requests to pass before the deadline") ||
			deadline > time.Minute {
			return output, code
		}
	}
}

// A request in the rehearsal does not test an address or a credential, and a busy service does not test a rare one.
func TestDeployAwaitsRareUpstream(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	const busyEdit = "$UP/app → $REPLICA/app\n"
	for name, tt := range map[string]struct{ edit, rarePath, value string }{
		"address":    {busyEdit + "$UP/rare → $UP/dead", "/q1", "untested:service/rare"},
		"credential": {busyEdit + "first-credential → first-cred", "/pay", "untested:secret/pay"},
		"another service": {
			busyEdit + "[/export], service: app → [/export], service: catalog", "/export", "quiet:route/export",
		},
		"a module's secret": {busyEdit + "client-first → client-second", "/stock", "untested:secret/client"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := liveShop(t)
			s.busy = []string{"/items"}
			s.quiet = func(mode string) []string {
				if mode == candidate.Rehearsal {
					return []string{tt.rarePath}
				}
				return nil
			}

			s.edit(tt.edit)

			out, code := s.deployWithShortDeadline("--stop-if-quiet")
			s.WantText("the output", out, "aborted: inconclusive: the changes get too few", "--accept "+tt.value)
			if code != 2 {
				t.Fatalf("exit code %d", code)
			}

			out, _ = s.deploy("--accept " + tt.value)
			s.WantText("the second attempt", out, viaCanary)
		})
	}
}

func TestDeployKeepsWaitingForQuietRoute(t *testing.T) {
	t.Parallel()
	s := liveShop(t)
	s.quiet = func(mode string) []string {
		if mode == candidate.Rehearsal {
			return []string{"/export"}
		}
		return nil
	}

	s.edit("[/export] → [/export], use: [rate-limit: {limit: 9000, window: 1h}]")

	out, _ := s.deployWithShortDeadline("")
	notice, end, _ := strings.Cut(out, "the deadline has passed")
	s.WantText("before the deadline", notice, "still waiting", "--accept quiet:route/export")
	s.WantText("at the deadline", end, "--accept quiet:route/export")

	s.quiet = func(string) []string { return nil }
	out, _ = s.deploy("--accept quiet:route/export")
	s.WantText("the second attempt", out, unserved)
}

func TestDeployOvertakenBySomeoneElse(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"candidate promote", "service set app requestTimeout=30m"} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			s := liveShop(t)
			s.edit("10m → 20m")

			job := s.Command(t.Context(), "dgate-cli", strings.Fields("deploy -f shop -n shop --rehearse 1h")...)
			pipe, _ := job.StdoutPipe()
			job.Stderr = job.Stdout
			if err := job.Start(); err != nil {
				t.Fatal(err)
			}

			output := bufio.NewReader(pipe)
			for line := ""; !strings.Contains(line, "rehearsing for"); {
				var err error
				if line, err = output.ReadString('\n'); err != nil {
					t.Fatal(err)
				}
			}

			s.mustRun(command)
			rest, _ := io.ReadAll(output)
			if err := job.Wait(); err == nil {
				t.Error("the job has succeeded")
			}

			s.WantText("the end of the output", string(rest), "Someone else has ended or overtaken this deployment")
		})
	}
}

// A newer job aborts the canary, and changes a resource that the first job does not know.
func TestDeployReplacedDuringCanary(t *testing.T) {
	t.Parallel()
	s := liveShop(t)
	s.busy = []string{"/items"}
	s.edit("10m → 20m")

	var hotfix sync.Once
	s.quiet = func(mode string) []string {
		if mode == candidate.Canary {
			hotfix.Do(func() {
				s.edit("20m → 10m\nconsumers: [ → consumers: [{name: new},")
				if out, code := s.cli("deploy -f shop --now"); code != 0 {
					t.Errorf("deploy --now during the canary exited with %d, want 0:\n%s", code, out)
				}
			})
		}
		return nil
	}

	out, _ := s.deploy("")
	s.WantText("the output", out, "Someone else has ended or overtaken this deployment")
}

func TestDeployNamesUnusedRoutes(t *testing.T) {
	t.Parallel()
	s := newShop(t, fixture.Start(t, fixture.WithLimits("cpu 10s")), "shop")
	s.busy = []string{"/traced/a"}
	s.edit("")
	s.mustRun("apply -f shop")
	s.edit(firstStep + "headers: {response_set: {X-New: a}},")

	out, _ := s.deploy("")
	s.quiet = func(string) []string { return quietPaths }
	out, _ = s.deploy(strings.Join(printedAcceptance.FindAllString(out, -1), " "))
	s.WantText("the second attempt", out, viaCanary)
}
