//go:build linux

package stories

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
)

// position is the place of a request in an example: the index of its command, and its index among that one's requests.
type position struct{ step, request int }

// target is a request that the test replays.
type target struct {
	name string // that of its route or module
	position
}

// stage is an example's gateway, with a relay before each address that it calls.
type stage struct {
	*fixture.Gateway
	t         *testing.T
	steps     []step
	relays    map[string]*relay // by their names
	curlHome  string            // has the configuration that leads curl to the taps
	bystander string            // the address of a site that the example does not know
	request   *recordedRequest  // what the trials replay
	jobDelay  time.Duration     // how long a job may need to act on a request; 0 without a frequent job

	mu   sync.Mutex
	next position                                         // of the next request of curl
	tap  func(position, recordedRequest) func(status int) // see startTap
}

var (
	// calledAddress matches the addresses that examples give to their upstreams. Others are those of Caddy itself.
	calledAddress = regexp.MustCompile(`^localhost:([34]\d\d\d|808[1-9])$`)
	siteAddresses = regexp.MustCompile(`(?m)^http://.*\{$`)
)

// settingUp limits how many examples start at once, so that they do not starve the trials of others.
var settingUp = make(chan struct{}, runtime.GOMAXPROCS(0))

// startStage starts the gateway of an example. limits is added to the option dgate.
func startStage(t *testing.T, dir, limits string) *stage {
	c := harness.New(t, "")
	s := &stage{
		Gateway:   &fixture.Gateway{Caddy: c, T: t},
		t:         t,
		relays:    map[string]*relay{},
		curlHome:  t.TempDir(),
		bystander: ports.Free(t),
	}

	place := s.copyWithRelays(dir)
	useExample(c, place)
	s.steps = consoleSteps(read(t, filepath.Join(place, "README.md")))

	caddyfile := strings.Replace(read(t, c.Caddyfile), "\n\tdgate {\n", "\n\tdgate {\n"+limits+"\n", 1)
	write(t, c.Caddyfile, caddyfile+"\nhttp://"+s.bystander+" {\ndgate {\nnamespace bystander\n}\n}\n")
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	return s
}

// copyWithRelays copies an example so that its gateway calls relays, and its curl calls taps.
func (s *stage) copyWithRelays(dir string) (place string) {
	const gateway = "localhost:8080"
	listenAddress := freeAddresses(s.t, s.Caddy)
	sites := siteAddresses.FindAllString(read(s.t, filepath.Join(dir, "Caddyfile")), -1)

	relayAddress := func(name string) string {
		if s.relays[name] == nil {
			backend := ""
			if name == gateway || strings.Contains(strings.Join(sites, " "), name) {
				backend = listenAddress(name)
			}
			s.relays[name] = newRelay(s.t, name, backend)
		}
		return s.relays[name].address
	}

	place = copyAndEdit(s.t, dir, func(file, text string) string {
		text = siteAddresses.ReplaceAllStringFunc(text, func(line string) string {
			return localAddress.ReplaceAllStringFunc(line, listenAddress)
		})
		return localAddress.ReplaceAllStringFunc(text, func(name string) string {
			// A module or a step may call the gateway's own site, as for a mock provider.
			callsGateway := name == gateway && file != "README.md" && filepath.Ext(file) != ".sh"
			if callsGateway || calledAddress.MatchString(name) {
				return relayAddress(name)
			}
			return listenAddress(name)
		})
	})

	config := startTap(s.t, host(s.Site), host(s.Site), s.admit)
	for _, r := range s.relays {
		if r.backend != "" {
			config += startTap(s.t, r.address, r.backend, s.admit)
		}
	}
	write(s.t, filepath.Join(s.curlHome, ".curlrc"), config)
	return place
}

func (s *stage) admit(r recordedRequest) func(status int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := s.next
	s.next.request++
	return s.tap(at, r)
}

// follow runs the example's commands up to one index, and passes curl's requests to tap. Other tests check the output.
func (s *stage) follow(last int, tap func(position, recordedRequest) func(status int)) {
	for i, step := range s.steps[:last+1] {
		if strings.Contains(step.command, "caddy run") {
			continue
		}
		if loop, ok := strings.CutSuffix(step.command, " &"); ok {
			p, err := harness.Run(s.Command(s.t.Context(), "sh", "-c", loop), filepath.Join(s.t.TempDir(), "log"))
			if err != nil {
				s.t.Fatal(err)
			}
			defer p.Kill()
			continue
		}

		s.mu.Lock()
		s.next = position{step: i}
		s.tap = tap
		s.mu.Unlock()

		ctx, cancel := context.WithTimeout(s.t.Context(), harness.Patience)
		cmd := s.Command(ctx, "sh", "-c", step.command)
		cmd.Env = append(cmd.Env, "CURL_HOME="+s.curlHome)
		if out, err := cmd.CombinedOutput(); err != nil && i < last {
			s.t.Logf("%s: %v\n%s", step.command, err, out)
		}
		cancel()
	}
}

var sendsRequest = regexp.MustCompile(`\bcurl\b|^sh `)

// lastRequestStep returns the index of the last command that may send a request, or -1.
func lastRequestStep(steps []step) int {
	for i, s := range slices.Backward(steps) {
		if sendsRequest.MatchString(s.command) {
			return i
		}
	}
	return -1
}

// findTargets follows an example, and returns the first request of each route that succeeds, and the first that is
// redirected. A route with neither gets the first that fails with a 5xx, as when its upstream is meant to be down.
func findTargets(t *testing.T, dir string) (targets []target) {
	settingUp <- struct{}{}
	defer func() { <-settingUp }()
	s := startStage(t, dir, "")
	defer s.close()

	var mu sync.Mutex
	served, failed := map[string]position{}, map[string]position{}
	s.follow(lastRequestStep(s.steps), func(at position, _ recordedRequest) func(int) {
		before := s.metrics()
		return func(status int) {
			name := s.handlerSince(before)
			if status/100 == 3 {
				name += "-redirected"
			}

			mu.Lock()
			defer mu.Unlock()
			found := served
			if status >= http.StatusInternalServerError {
				found = failed
			}
			if _, isKnown := found[name]; !isKnown && status/100 != 4 {
				found[name] = at
			}
		}
	})

	maps.Copy(failed, served)
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		targets = append(targets, target{name, failed[name]})
	}
	return targets
}

// prepareStage follows an example until just before a request, which the gateway does not get. So whatever that request
// would load or cache is still missing.
func prepareStage(t *testing.T, dir, limits string, target target) *stage {
	settingUp <- struct{}{}
	defer func() { <-settingUp }()
	s := startStage(t, dir, limits)

	s.follow(target.step, func(at position, r recordedRequest) func(int) {
		if at == target.position {
			s.request = &r
		}
		if s.request != nil {
			return nil
		}
		return func(int) {}
	})
	if s.request == nil {
		t.Fatalf("%s sent no request this time", s.steps[target.step].command)
	}

	s.addBystander()
	s.jobDelay = 2 * s.frequentJobInterval()
	checkedPaths := s.checkedPaths()
	for _, r := range s.relays {
		r.ignoreChecksOf(checkedPaths)
		r.forgetCalls()
		r.start() // also where the example shows a dependency that is down
	}
	return s
}

func (s *stage) addBystander() {
	module, _ := json.Marshal(fixture.Fields{"payload": []byte(`export const requestHandler = () => new Response()`)})
	for _, resource := range [][2]string{
		{"namespace/bystander", `{}`},
		{"module/bystander/bystander", string(module)},
		{"route/bystander/bystander", `{"paths": ["/"], "use": [{"module": "bystander"}]}`},
	} {
		s.Eventually(func() error { return harness.Put(s.Admin+"/dgate/api/v1/"+resource[0], resource[1]) })
	}
}

// close ends the gateway before the test does.
func (s *stage) close() {
	for _, r := range s.relays {
		r.stop()
	}
	_ = s.Kill() // it has nothing to save
}

// readAPI decodes the data of a path of the admin API.
func (s *stage) readAPI(path string, data any) {
	got := s.Do(harness.Request{URL: s.Admin + "/dgate/api/v1/" + path})
	if err := json.Unmarshal([]byte(got.Body), &struct{ Data any }{data}); err != nil || got.Status != http.StatusOK {
		s.t.Fatalf("%s: %v: %s", path, err, got)
	}
}

// checkedPaths returns the paths that active health checks request.
func (s *stage) checkedPaths() (paths []string) {
	var services []struct {
		Proxy struct {
			HealthChecks struct{ Active struct{ URI string } } `json:"health_checks"`
		}
	}
	s.readAPI("service?namespace=*", &services)

	for _, service := range services {
		paths = append(paths, service.Proxy.HealthChecks.Active.URI)
	}
	return paths
}

// frequentJobInterval returns the longest interval among the jobs that run more often than once a minute, or 0.
// Such a job does what requests have left for it, so the test counts its calls as theirs.
func (s *stage) frequentJobInterval() (longest time.Duration) {
	var modules []struct{ Schedule string }
	s.readAPI("module?namespace=*", &modules)

	for _, module := range modules {
		interval, err := time.ParseDuration(strings.TrimPrefix(module.Schedule, "@every "))
		if err == nil && interval < time.Minute {
			longest = max(longest, interval)
		}
	}
	return longest
}

// metricValues holds the gateway's metrics, by the name and labels of each series.
type metricValues map[string]float64

func (s *stage) metrics() metricValues {
	values := metricValues{}
	got, err := harness.Get(s.Admin + "/dgate/metrics")
	if err != nil {
		s.t.Error(err)
		return values
	}

	for line := range strings.Lines(got.Body) {
		if i := strings.LastIndex(line, " "); i > 0 && !strings.Contains(line, `"bystander"`) {
			values[line[:i]], _ = strconv.ParseFloat(strings.TrimSpace(line[i:]), 64) // a comment counts as 0
		}
	}
	return values
}

// grownSince returns the series that match a regular expression, and have grown. They are sorted.
func (m metricValues) grownSince(before metricValues, pattern *regexp.Regexp) (series []string) {
	for name, value := range m {
		if value > before[name] && pattern.MatchString(name) {
			series = append(series, name)
		}
	}
	slices.Sort(series)
	return series
}

var (
	routeRequests = regexp.MustCompile(`^dgate_requests_total.*route="([^"]+)"`)
	hookCalls     = regexp.MustCompile(`^dgate_hook_duration_seconds_count.*module="([^"]+)"`)
	hookFailures  = regexp.MustCompile(`^dgate_hook_failures_total`)
	hookTimeouts  = regexp.MustCompile(`^dgate_script_failures_total.*kind="timeout"`)
	lackOfVMs     = regexp.MustCompile(`^dgate_script_failures_total.*kind="busy"`)
)

// handlerSince names the routes that have served a request, or else the modules of a site.
func (s *stage) handlerSince(before metricValues) string {
	now := s.metrics()
	names := func(pattern *regexp.Regexp) string {
		var all []string
		for _, series := range now.grownSince(before, pattern) {
			all = append(all, pattern.FindStringSubmatch(series)[1])
		}
		slices.Sort(all)
		return strings.Join(slices.Compact(all), "+")
	}
	return cmp.Or(names(routeRequests), names(hookCalls), "site")
}

func (t target) String() string { return fmt.Sprintf("%s (command %d)", t.name, t.step+1) }
