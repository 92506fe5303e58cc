//go:build deploy

package deploy

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// benchRounds is odd, so that the median is one of the measurements.
const benchRounds = 11

// TestKubernetesBenchmark is ".ci/kubernetes bench". It prints what one more route costs DGate and Traefik when they
// have DGATE_ROUTES routes, and asserts nothing about it. Each would see the other's routes, so they take turns.
func TestKubernetesBenchmark(t *testing.T) {
	routes, _ := strconv.Atoi(os.Getenv("DGATE_ROUTES"))
	if routes < 1 {
		t.Skip("run it with .ci/kubernetes bench")
	}
	if os.Getenv("DGATE_CADDY") == "" {
		t.Fatal("name a Caddy in DGATE_CADDY, because the test binary takes more memory")
	}
	if !isolated(t) {
		return
	}

	api, err := run("go", "list", "-C", repository+"controller", "-m", "-f={{.Dir}}", "sigs.k8s.io/gateway-api")
	check(t, err)
	k := newGatewayCluster(t)
	k.install("replicas=1", "controller.gateway=false")
	k.backend(namespace, "blue", 1)

	dgate := contender{kubernetes: k, name: "dgate"}
	k.apply(gatewayManifest("dgate", "dgate"))
	k.addressOf(namespace, "dgate")
	controller := k.withoutController(1, func() {
		for i := range routes {
			dgate.add(i)
		}
	})

	dgate.address = k.container("dgate-0").Address + ":" + k.targetPort("dgate")
	dgate.pids = []int{k.pid("dgate-0"), k.pid(controller[0])}
	ours := dgate.measure(routes)
	_, err = run("helm", "uninstall", "dgate")
	check(t, err)
	k.awaitEmptyList("pods?labelSelector=app.kubernetes.io/instance=dgate")
	eventually(t, "the deletion of the routes", func() error { return k.call("DELETE", httpRoutes, "", nil) })

	// Traefik watches kinds that the chart does not install.
	k.kubectl("apply", "--server-side", "--force-conflicts", "-f", strings.TrimSpace(api)+"/config/crd/standard")
	theirs := k.traefik(routes).measure(routes)

	t.Logf("%d routes; median (range) of %d rounds; DGate is one node and one controller", routes, benchRounds)
	t.Logf("%-34s %-28s %-28s ratio", "", "DGate", "Traefik")
	for i, name := range figureNames {
		t.Logf("%-34s %-28s %-28s %.2f", name, ours[i], theirs[i], ours[i].median()/theirs[i].median())
	}
}

// traefik starts Traefik with a number of routes.
func (k *kubernetes) traefik(routes int) contender {
	c := contender{kubernetes: k, name: "traefik", address: testAddress + ":80"}
	flags := []string{
		"--global.checkNewVersion=false", "--global.sendAnonymousUsage=false", "--entryPoints.web.address=" + c.address,
		"--providers.providersThrottleDuration=0", "--providers.kubernetesGateway.throttleDuration=0",
		"--providers.kubernetesGateway.statusAddress.ip=" + testAddress,
		"--providers.file.filename=" + traefikCertificate(k.t),
	}
	if help, _ := run("traefik", "--help"); strings.Contains(help, "kubernetesgateway.qps") {
		flags = append(flags, "--providers.kubernetesGateway.qps=1000", "--providers.kubernetesGateway.burst=1000")
	}

	version, err := run("traefik", "version")
	check(k.t, err)
	k.t.Log("Traefik", strings.Fields(version)[1], flags)
	log := logFile(k.t, "traefik")
	start := func() *harness.Process {
		cmd := exec.Command("traefik", flags...)
		p, err := harness.Run(cmd, log)
		check(k.t, err)
		c.pids = []int{cmd.Process.Pid}
		return p
	}

	k.apply(`{apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: {name: traefik},
		spec: {controllerName: traefik.io/gateway-controller}}`)
	k.apply(gatewayManifest("traefik", "traefik"))

	// Before 3.7.3, Traefik is limited to five API requests a second. So the routes get a copy of the status that it
	// gives the first one. The rounds stay below that limit.
	c.add(0)
	first := start()
	c.await(0)
	first.Kill()
	var model struct{ Status json.RawMessage }
	k.mustCall("GET", httpRoutes+c.route(0), "", &model)
	for i := 1; i < routes; i++ {
		c.add(i)
		k.mustCall("PATCH", httpRoutes+c.route(i)+"/status", `{"status": `+string(model.Status)+`}`, nil)
	}
	k.t.Cleanup(start().Kill)
	return c
}

// traefikCertificate returns a file that sets a default certificate, or Traefik would generate one on each change.
func traefikCertificate(t *testing.T) string {
	key, keyPEM := newKey(t)
	template := &x509.Certificate{DNSNames: []string{"default.test"}, NotAfter: time.Now().AddDate(0, 0, 1)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	check(t, err)
	config := fmt.Appendf(nil, "tls: {stores: {default: {defaultCertificate: {certFile: %q, keyFile: %q} } } }",
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), keyPEM)
	path := t.TempDir() + "/tls.yaml"
	check(t, os.WriteFile(path, config, 0o600))
	return path
}

// contender is an implementation with one Gateway of its name. Each route has its own host, and all share a backend.
type contender struct {
	*kubernetes
	name, address string
	pids          []int
}

var figureNames = [...]string{
	"ms until a new route serves", "ms of CPU per new route", "ms of CPU per idle second",
	"MiB resident", "MiB resident without mapped files",
}

func (c contender) measure(routes int) (figures [len(figureNames)]series) {
	began := time.Now()
	for i := range routes {
		c.await(i)
	}

	c.t.Logf("%s: all routes serve and have a status, checked in %.0f s", c.name, time.Since(began).Seconds())
	ms := func(d time.Duration) float64 { return d.Seconds() * 1000 }
	for round := range benchRounds {
		next := routes + 2*round
		c.settle()
		began := time.Now()
		c.add(next)

		for tick := time.Tick(2 * time.Millisecond); c.serves(next) != nil; <-tick {
			if time.Since(began) > patience {
				c.t.Fatalf("%s: want the new route %d served within %v, got %v", c.name, next, patience, c.serves(next))
			}
		}

		latency := time.Since(began)
		c.await(next)

		// Those requests cost CPU time too, so another route measures that.
		c.settle()
		before := c.cpu()
		c.add(next + 1)
		c.await(next + 1)
		c.settle()

		used := c.cpu() - before
		for i, value := range []float64{ms(latency), ms(used), ms(c.settle()), c.memory("VmRSS"), c.memory("RssAnon")} {
			figures[i] = append(figures[i], value)
		}
	}

	for _, pid := range c.pids {
		status := readFile(c.t, fmt.Sprintf("/proc/%d/status", pid))
		c.t.Log(submatches(`(?m)^((?:Name|VmHWM|VmRSS|RssAnon):.*)`, status))
	}
	return figures
}

func (c contender) route(i int) string { return fmt.Sprint(c.name, "-", i) }
func (c contender) serves(i int) error { return servedBy(c.address, c.route(i)+".test/", "blue") }

func (c contender) add(i int) {
	c.applyRoute(c.route(i), "{name: "+c.name+"}", c.route(i)+".test", ruleFor("blue"))
}

// await waits until a route has a status and serves.
func (c contender) await(i int) {
	eventually(c.t, c.route(i), func() error {
		if len(c.status(httpRoutes+c.route(i)).Status.Parents) == 0 {
			return fmt.Errorf("%s has no status", c.route(i))
		}
		return c.serves(i)
	})
}

// settle waits for a second in which the processes are nearly idle, and returns their CPU time in it.
func (c contender) settle() (used time.Duration) {
	eventually(c.t, c.name+" to be idle", func() error {
		before := c.cpu()
		pause(c.t.Context(), time.Second)
		used = c.cpu() - before
		if used > 30*time.Millisecond {
			return fmt.Errorf("it uses %s of CPU time a second", used)
		}
		return nil
	})
	return used
}

func (c contender) cpu() (total time.Duration) {
	for _, pid := range c.pids {
		var used unix.Timespec
		check(c.t, unix.ClockGettime(int32(^pid<<3|2), &used)) // the clock that clock_getcpuclockid returns
		total += time.Duration(used.Nano())
	}
	return total
}

// memory adds up a field of the processes' status, in MiB.
func (c contender) memory(field string) (total float64) {
	for _, pid := range c.pids {
		kib, err := strconv.Atoi(submatches(field+`:\s*(\d+)`, readFile(c.t, fmt.Sprintf("/proc/%d/status", pid)))[0])
		check(c.t, err)
		total += float64(kib) / 1024
	}
	return total
}

type series []float64

func (s series) median() float64 { return slices.Sorted(slices.Values(s))[len(s)/2] }

func (s series) String() string {
	return fmt.Sprintf("%.1f (%.1f to %.1f)", s.median(), slices.Min(s), slices.Max(s))
}
