//go:build deploy

package deploy

import (
	"cmp"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	prometheus  = "127.0.0.1:9090"
	operatorAPI = "/apis/monitoring.coreos.com/v1/namespaces/" + namespace
)

func TestMonitoring(t *testing.T) {
	if !isolated(t) {
		return
	}
	k := newKubernetes(t)

	for _, kind := range []string{"ServiceMonitor", "PrometheusRule"} {
		plural := strings.ToLower(kind) + "s"
		k.mustCall("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", fmt.Sprintf(`{
			"metadata": {"name": "%s.monitoring.coreos.com"},
			"spec": {"group": "monitoring.coreos.com", "scope": "Namespaced", "names": {"plural": %[1]q, "kind": %q},
				"versions": [{"name": "v1", "served": true, "storage": true,
					"schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}}]}}`, plural,
			kind), nil)
		eventually(t, kind, func() error { return k.call("GET", operatorAPI+"/"+plural, "", nil) })
	}

	// Nothing listens at the pod's port 1, so no certificate can be obtained.
	k.deploy(
		"project=false",
		"monitoring.serviceMonitor=true,monitoring.prometheusRule=true,monitoring.dashboard=true,monitoring.labels.release=watch",
		"https.enabled=true,caddyfile.tls=ca https://127.0.0.1:1/directory",
		"caddyfile.dgate=limits {\nmemory 128MiB\n}", // hoard.js soon fills that
	)

	awaitCluster(t, k.container, podNames(3)...)
	k.startPrometheus()
	traffic := k.prepareTraffic()

	// expect sends traffic until a query returns data.
	expect := func(what, expr string) {
		t.Helper()
		eventually(t, what, func() error {
			traffic()
			if len(query(t, expr)) == 0 {
				return fmt.Errorf("no data for %s", expr)
			}
			return nil
		})
	}

	expect("the targets", `count(up{job="dgate/edge/dgate", instance=~"dgate-[0-2]"} == 1) == 3`)
	expect("DGate's own label namespace", `dgate_requests_total{namespace="default", route="hello"}`)

	var config struct{ Data map[string]string }
	k.mustCall("GET", core+"/configmaps/dgate-dashboard", "", &config)
	queries := dashboardQueries(t, config.Data["dgate.json"])
	for _, expr := range queries {
		expect("a query of the dashboard", expr)
	}

	var selectors []string
	for _, rule := range alertRules(t) {
		if rule.Alert == "DGateControllerStalled" {
			continue // this release has no controller; TestKubernetesSecondDay reads its metric
		}
		if rule.Alert == "DGateClusterCertificateExpiring" || rule.Alert == "DGateClientCertificateExpiring" {
			continue // it has no such certificates either; TestExpiringCertificatesAreReported reads their metrics
		}
		if rule.Alert == "DGateWebSocketsRejected" {
			continue // its traffic has no WebSockets; TestWebSocketPolicy reads their metric
		}
		if rule.Alert == "DGateClientCAExpiring" {
			continue // it has no domain with clientCA; TestClientCAsAreReported reads its metric
		}
		selectors = append(selectors, submatches(`\b((?:dgate_\w+|up\b)(?:\{[^}]*\})?)`, rule.Expr)...)
	}

	for _, selector := range selectors {
		expect("a metric of an alert", selector)
	}
	t.Logf("%d queries of the dashboard and %d selectors of alerts return data", len(queries), len(selectors))

	t.Log("the alerts report the failures that the traffic provokes, and nothing else")
	provoked := []string{
		"DGateCertificateExpiring", "DGateCertificateFailing", "DGateHighErrorRate", "DGateHookFailures",
		"DGateIdentityProviderFailing", "DGateJobFailing", "DGateLLMProviderThrottling", "DGateMemoryShort",
		"DGateSharedBudgetSpent",
	}

	awaitAlerts := func(want ...string) {
		t.Helper()
		slices.Sort(want)
		eventually(t, "the alerts", func() error {
			traffic() // DGateHighErrorRate needs a minimum
			var got []string
			for _, labels := range query(t, "count by (alertname) (ALERTS)") {
				got = append(got, labels["alertname"])
			}
			slices.Sort(got)
			if !slices.Equal(got, want) {
				return fmt.Errorf("got %q, want %q", got, want)
			}
			return nil
		})
	}

	awaitAlerts(provoked...)
	k.hide("dgate-0", "dgate-1", "dgate-2") // or the new pods reach dgate-0; Prometheus keeps its connection
	k.replace("pods/dgate-1", "pods/dgate-2")
	eventually(t, "the alerts of a lost quorum", func() error {
		got := query(t, `count by (alertname) (ALERTS{alertname=~"DGate(NodeDown|MemberMissing|NoLeader)"})`)
		if len(got) != 3 {
			return fmt.Errorf("got %v", got)
		}
		return nil
	})
}

// startPrometheus does what the Prometheus Operator would do with the chart's ServiceMonitor and PrometheusRule.
func (k *kubernetes) startPrometheus() {
	t := k.t
	var rules struct{ Spec json.RawMessage }
	k.mustCall("GET", operatorAPI+"/prometheusrules/dgate", "", &rules)
	var monitor struct {
		Spec struct {
			Selector  struct{ MatchLabels map[string]string }
			Endpoints []struct {
				Port        string
				HonorLabels bool
				Relabelings json.RawMessage
			}
		}
	}

	k.mustCall("GET", operatorAPI+"/servicemonitors/dgate", "", &monitor)
	var selector []string
	for name, value := range monitor.Spec.Selector.MatchLabels {
		selector = append(selector, name+"="+value)
	}

	pods, err := k.endpoints(strings.Join(selector, ","))
	check(t, err)
	scrape := monitor.Spec.Endpoints[0]
	var targets []string
	for _, e := range pods {
		targets = append(targets, fmt.Sprintf(
			`{"targets": ["%s:%d"], "labels": {"__meta_kubernetes_pod_name": %q, "namespace": %q, "service": "dgate-peers"}}`,
			e.address,
			e.ports[scrape.Port],
			e.hostname,
			namespace,
		))
	}

	relabelings := strings.NewReplacer(
		"targetLabel", "target_label", "sourceLabels", "source_labels",
	).Replace(string(scrape.Relabelings))
	config := fmt.Sprintf(
		`{"global": {"scrape_interval": "2s", "evaluation_interval": "2s"}, "rule_files": [%q], "scrape_configs": `+
			`[{"job_name": "monitor", "honor_labels": %t, "relabel_configs": %s, "static_configs": [%s]}]}`,
		tempFile(t, string(rules.Spec)), scrape.HonorLabels, relabelings, strings.Join(targets, ","),
	)

	daemon(
		t, "prometheus", "--config.file", tempFile(t, config), "--storage.tsdb.path", t.TempDir(),
		"--web.listen-address", prometheus,
	)
	eventually(t, "Prometheus", func() error {
		return request(t.Context(), "GET", "http://"+prometheus+"/-/ready", nil, "", nil)
	})
}

// query returns the labels of the series that have a number as their value.
func query(t *testing.T, expr string) (series []map[string]string) {
	t.Helper()
	var response struct {
		Data struct {
			Result []struct {
				Metric map[string]string
				Value  [2]any
			}
		}
	}

	check(t, request(
		t.Context(), "GET", "http://"+prometheus+"/api/v1/query?query="+url.QueryEscape(expr), nil, "", &response,
	))
	for _, result := range response.Data.Result {
		if result.Value[1] != "NaN" {
			series = append(series, result.Metric)
		}
	}

	return series
}

// dashboardQueries returns the queries of all variables and panels, with the variables expanded as in Grafana.
func dashboardQueries(t *testing.T, text string) (queries []string) {
	t.Helper()
	var dashboard struct {
		Templating struct {
			List []struct{ Name, Type, Query, AllValue string }
		}
		Panels []struct {
			Title, Type string
			Targets     []struct{ Expr string }
		}
	}

	check(t, json.Unmarshal([]byte(text), &dashboard))
	values := []string{"$__rate_interval", "1m"}
	expand := func(expr string) string { return strings.NewReplacer(values...).Replace(expr) }
	for _, variable := range dashboard.Templating.List {
		if variable.Type != "query" {
			continue
		}
		selector, label, _ := strings.Cut(
			strings.TrimSuffix(strings.TrimPrefix(expand(variable.Query), "label_values("), ")"), ", ",
		)
		found := query(t, selector)
		if len(found) == 0 || found[0][label] == "" {
			t.Fatalf("the variable %s has no value", variable.Name)
		}
		values = append(values, "$"+variable.Name, cmp.Or(variable.AllValue, found[0][label]))
	}

	for _, panel := range dashboard.Panels {
		if len(panel.Targets) == 0 && panel.Type != "row" {
			t.Errorf("the panel %s has no query", panel.Title)
		}
		for _, target := range panel.Targets {
			queries = append(queries, expand(target.Expr))
		}
	}

	return queries
}

// prepareTraffic stores routes and domains, and returns a function that uses each of them once, and writes.
func (k *kubernetes) prepareTraffic() func() {
	t := k.t
	upstream, err := net.Listen("tcp", testAddress+":9000")
	check(t, err)
	t.Cleanup(func() { upstream.Close() })
	go http.Serve(upstream, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/completions" {
			w.WriteHeader(http.StatusTooManyRequests)
		}
	}))

	key, keyPEM := newKey(t)
	template := &x509.Certificate{
		DNSNames: []string{"own.test"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
	}

	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	check(t, err)
	certPEM := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	g := k.gateway("dgate")
	g.seed()
	g.cli("apply", "-f", "testdata/traffic.yaml")
	g.cli("domain", "create", "own", "patterns=own.test", "cert@="+tempFile(t, certPEM), "key@="+tempFile(t, keyPEM))
	g.cli("domain", "create", "failing", "patterns=failing.test")

	address := k.container("dgate-0").Address
	eventually(t, "the domains", func() error {
		_, err := k.container("dgate-0").exec("caddy", "dgate", "domain", "get", "failing")
		return err
	})

	go getOverTLS(address, "failing.test", "/", nil) // the handshake waits while Caddy retries
	writes := 0
	return func() {
		for _, path := range []string{"/hello", "/hello?fail", "/shop", "/limited", "/hoard", "/nowhere"} {
			getOverTLS(address, "own.test", path, nil) // some of these must fail
		}
		getOverTLS(address, "own.test", "/login", http.Header{"Accept": {"text/html"}}) // only a browser begins a login
		for _, path := range []string{"/v1/completions", "/v1/embeddings"} {
			sendOverTLS(http.MethodPost, address, "own.test", path, nil, `{"model": "m", "input": "Hi"}`)
		}

		writes++
		check(t, request(t.Context(), "PUT", "http://"+address+":8081/dgate/api/v1/namespace", bearer(g.token),
			fmt.Sprintf(`{"name": "other", "tags": ["%d"]}`, writes), nil))
	}
}
