//go:build deploy

package deploy

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

// DGATE_SUITE_FLAGS has more flags for the suite, such as "-test.run /HTTPRouteWeight".
func TestKubernetesConformance(t *testing.T) {
	if !isolated(t) {
		return
	}
	k := newGatewayCluster(t)
	k.install("replicas=3", "clientCertificates.enabled=true")
	awaitCluster(t, k.container, podNames(3)...)

	report, more := artifact(t, "report.yaml"), os.Getenv("DGATE_SUITE_FLAGS")
	log, err := os.Create(artifact(t, "suite.log"))
	check(t, err)
	defer log.Close()

	// Without a list of features, the suite reads them from the GatewayClass.
	suite := exec.Command(prebuilt(t, "suite.test"), append([]string{
		"-test.v", "-gateway-class=dgate", "-conformance-profiles=GATEWAY-HTTP,GATEWAY-GRPC",
		"-disable-parallel-tests", // some create a ReferenceGrant that others must not find
		"-test.parallel=8", "-cleanup-base-resources=false", "-report-output=" + report,
		"-usable-address=10.3.0.200", "-unusable-address=192.0.2.1",
		"-organization=dgate-io", "-project=caddy-dgate", "-url=https://github.com/dgate-io/caddy-dgate",
		"-version=development", "-contact=https://github.com/dgate-io/caddy-dgate/issues",
	}, strings.Fields(more)...)...)

	suite.Stdout, suite.Stderr = log, log
	if err := suite.Run(); err != nil {
		failed := submatches(`--- FAIL: (.*)`, readFile(t, log.Name()))
		t.Errorf("the suite: %v; see %s\n%s", err, log.Name(), strings.Join(failed, "\n"))
	}

	// The report counts the tests that these flags leave out as passed.
	if !strings.Contains(more, "-test.run") && !strings.Contains(more, "-test.skip") {
		checkReport(t, readFile(t, report))
	}
	for _, name := range podNames(3) {
		// Caddy starts its servers again with each configuration.
		if n := len(submatches(`("server running","name":"srv0")`, k.log(name))); n != 1 {
			t.Errorf("%s has loaded %d configurations, want 1", name, n)
		}
	}

	for _, name := range k.awaitDeployment(namespace, "dgate-controller") {
		if denied := submatches(`(.*is forbidden: User.*)`, k.log(name)); denied != nil {
			t.Errorf("the chart's role lacks a permission: %s", denied[0])
		}
	}
}

func checkReport(t *testing.T, text string) {
	t.Helper()
	type level struct {
		Result     string
		Statistics map[string]int
		Features   []string `yaml:"supportedFeatures"`
	}

	var report struct {
		Version  string `yaml:"gatewayAPIVersion"`
		Profiles []struct {
			Name           string
			Core, Extended level
		}
	}

	check(t, yaml.Unmarshal([]byte(text), &report))
	coreTests := map[string]int{"GATEWAY-HTTP": 40, "GATEWAY-GRPC": 17}
	if report.Version != "v1.7.1" || len(report.Profiles) != len(coreTests) {
		t.Fatalf("want a report of v1.7.1 with two profiles, got:\n%s", text)
	}

	for _, p := range report.Profiles {
		t.Logf("%s: core %v, extended %v with %d features",
			p.Name, p.Core.Statistics, p.Extended.Statistics, len(p.Extended.Features))
		for _, l := range []level{p.Core, p.Extended} {
			if l.Result != "success" {
				t.Errorf("%s: the result is %q, with %v, want success", p.Name, l.Result, l.Statistics)
			}
			if l.Statistics["Failed"] > 0 {
				t.Errorf("%s: %d tests have failed, want 0", p.Name, l.Statistics["Failed"])
			}
			if l.Statistics["Skipped"] > 0 {
				t.Errorf("%s: %d tests were skipped, want 0", p.Name, l.Statistics["Skipped"])
			}
		}

		if got := p.Core.Statistics["Passed"]; got != coreTests[p.Name] {
			t.Errorf("%s: %d core tests have passed, want %d", p.Name, got, coreTests[p.Name])
		}
		if p.Name == "GATEWAY-HTTP" && len(p.Extended.Features) < 33 {
			t.Errorf("want at least 33 extended HTTP features, got %q", p.Extended.Features)
		}
	}
}
