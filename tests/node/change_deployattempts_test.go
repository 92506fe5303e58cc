package node

import (
	"strings"
	"sync"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// wantFailureWithoutValue checks that the verdict of a deployment names the failures of a resource, such as
// service/app, and does not offer to skip its test.
func (s *shopCopy) wantFailureWithoutValue(output, resource string) {
	s.T.Helper()
	kind, name, _ := strings.Cut(resource, "/")
	_, verdict, _ := strings.Cut(output, aborted)
	s.WantText("the verdict", verdict, "have failed in the canary", kind+" "+s.namespace+"/"+name+", ")

	for _, value := range []string{"untested:" + resource, "quiet:" + resource, "deleted:" + resource} {
		if strings.Contains(verdict, "--accept "+value+"\n") {
			s.T.Errorf("deploy offers %s, want no such value for what has failed:\n%s", value, output)
		}
	}
}

// The route docs gets one request in the rehearsal and none in the canary, beside a change with many requests.
func TestDeployAwaitsWhatUpstreamsNotice(t *testing.T) {
	stride := mark.Sample(t, 20, 1)
	t.Parallel()
	g := fixture.Start(t, fixture.WithLimits("cpu 10s"))

	const route = "[/docs/*] → [/docs/*], "
	const rename = "name: docs, paths → name: manual, paths"
	var running sync.WaitGroup
	for i, tt := range []struct {
		name, edit, flags string
		awaited           string // the value that skips the wait, or "" if there is no wait
	}{
		{name: "tls", edit: ", tlsSkipVerify: true →", awaited: "untested:service/docs"},
		{name: "tls-without-flag", edit: ", tlsSkipVerify: true →", flags: "--await-upstreams=false"},
		{name: "tls-accepted", edit: ", tlsSkipVerify: true →", flags: "--accept untested:service/docs"},
		{name: "strip-path", edit: route + "stripPath: true", awaited: "quiet:route/docs"},
		{name: "header", edit: route + "use: [headers: {request_set: {X-New: a}}]", awaited: "quiet:route/docs"},
		{name: "limit", edit: route + "tags: [a], use: [rate-limit: {limit: 900, window: 1h}]"},
		{
			name: "timeouts",
			edit: "strict] → strict], requestTimeout: 9m, proxy: {transport: {protocol: http, read_timeout: 9m}}",
		},
		{name: "renamed-route", edit: rename},
		{name: "renamed-and-stripped", edit: rename + "\n" + route + "stripPath: true", awaited: "quiet:route/manual"},
		{name: "renamed-service", edit: "name: docs, urls → name: manual, urls\nservice: docs → service: manual"},
	} {
		if i%stride != 0 {
			continue
		}

		// The cases mostly wait, so more of them run at once than t.Parallel would allow.
		running.Go(func() {
			t.Run(tt.name, func(t *testing.T) {
				s := shopWithRehearsedDocs(newShop(t, g, tt.name))
				s.edit(busyTimeout + tt.edit)

				if tt.awaited == "" {
					out, _ := s.deploy("--await-upstreams " + tt.flags)
					s.WantText("the output", out, viaCanary)
					return
				}

				out, _ := s.deployWithShortDeadline("--await-upstreams --stop-if-quiet")
				s.WantText("the output", out, "aborted: inconclusive: the changes get too few", "--accept "+tt.awaited)
			})
		})
	}

	running.Wait()
}

// A busy route that follows the renaming of a service does not test the module of a quiet route, which does not.
func TestDeployAwaitsCallersOfRenamedService(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	s := newShop(t, fixture.Start(t, fixture.WithLimits("cpu 10s")), "shop")
	s.edit(addHours + "\nservice: app} → service: hours}")
	s.mustRun("apply -f $NS")

	s.busy = []string{"/items"}
	s.quiet = func(mode string) []string {
		if mode == candidate.Rehearsal {
			return []string{"/hours"}
		}
		return nil
	}
	s.edit(renameHours + "service: hours} → service: times}")

	const accept = "--accept deleted:service/hours"
	out, _ := s.deployWithShortDeadline("--await-upstreams --stop-if-quiet")
	s.WantText("the first attempt", out, aborted, "route/shop/hours has called service shop/hours", accept)

	out, _ = s.deploy("--await-upstreams " + accept)
	s.WantText("the second attempt", out, viaCanary)
}

// shopWithRehearsedDocs applies the files with the route docs, which gets a request in each rehearsal.
func shopWithRehearsedDocs(s *shopCopy) *shopCopy {
	s.edit(addDocs)
	s.mustRun("apply -f $NS")
	s.send(1, "/docs/a")

	s.busy = []string{"/items"}
	s.quiet = func(mode string) []string {
		if mode == candidate.Rehearsal {
			return []string{"/docs/a"}
		}
		return nil
	}
	return s
}
