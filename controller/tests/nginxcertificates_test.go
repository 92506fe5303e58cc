package tests

import (
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
	"github.com/dgate-io/caddy-dgate/controller/internal/render"
	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

// tlsSpec returns the spec of an Ingress with entries for tls, and a rule for each host.
func tlsSpec(entries string, hosts ...string) string {
	var rules strings.Builder
	for _, host := range hosts {
		rules.WriteString(ingressRule(host, "Prefix", "/", "a"))
	}
	return "tls: [" + entries + "], rules: [" + rules.String() + "]"
}

func (f *fixture) secretData(key string) map[string][]byte {
	return f.objects[refOf("Secret", key)].(*corev1.Secret).Data
}

// mismatchKey gives a Secret the key of another certificate.
func (f *fixture) mismatchKey(key string) {
	f.certificate("other/tls")
	f.secretData(key)["tls.key"] = f.secretData("other/tls")["tls.key"]
}

// wantWarningIf checks that an object has a warning with some text if want is true, and otherwise that it has none.
func (f *fixture) wantWarningIf(ref object.Ref, text string, want bool) {
	f.Helper()
	warnings := strings.Join(f.out.Statuses[ref].Warnings, "\n")
	if got := strings.Contains(warnings, text); got != want {
		f.Errorf("%s has the warnings %q; one with %q: got %t, want %t", ref, warnings, text, got, want)
	}
}

func TestNginxServesHostsThatTLSOmits(t *testing.T) {
	f := startNginx(t)
	f.certificate("shop/tls", "shop.test", "*.shop.test", "*.wild.test", "*.mixed.test")
	ingress := f.ingress("shop/i", tlsSpec(
		"{hosts: [shop.test], secretName: tls}",
		"shop.test", "api.shop.test", "auto.shop.test", "theirs.shop.test", "edge.shop.test", "uncovered.test",
		"*.wild.test", "*.mixed.test",
	))
	f.annotate(ingress, "from-to-www-redirect", "true")

	// The other certificates win, although their objects are newer.
	f.certificate("web/tls", "theirs.shop.test")
	f.ingress("web/i", tlsSpec(
		"{hosts: [theirs.shop.test], secretName: tls}, {hosts: [auto.shop.test, auto.mixed.test]}",
		"theirs.shop.test", "auto.shop.test", "auto.mixed.test",
	))
	f.certificate("edge/default", "edge.shop.test")
	f.gateway("edge/main", "listeners: ["+httpListener+", {name: https, port: 443, protocol: HTTPS, "+fromAll+
		", tls: {certificateRefs: [{name: default}], options: {dgate.io/certificates: automatic}}}]")
	f.sync()

	for host, issuer := range map[string]string{
		"api.shop.test": "shop/tls", "www.shop.test": "shop/tls", "a.wild.test": "shop/tls",
		"auto.shop.test": automatic, "auto.mixed.test": automatic, "theirs.shop.test": "web/tls",
		"edge.shop.test": "edge/default", "uncovered.test": "edge/default", "unknown.shop.test": "edge/default",
	} {
		f.wantIssuer(host, issuer)
	}
	f.wantWarning(ingress, "list them for a redirect to HTTPS: api.shop.test, *.wild.test, www.shop.test")
	f.want("GET http://shop.test/", "308")
	f.want("GET http://api.shop.test/", "shop/a")

	for host, hasEffect := range map[string]bool{"api.shop.test": true, "edge.shop.test": false} {
		f.ingress("shop/i", tlsSpec("{hosts: [typo.test], secretName: tls}", host))
		f.sync()
		f.wantWarningIf(ingress, "it has no effect", !hasEffect)
	}

	f.ingress("shop/i", tlsSpec("{hosts: [shop.test], secretName: tls}", "shop.test", "api.shop.test"))
	f.annotate(refOf("IngressClass", "dgate"), "dgate.io/mode", "")
	f.wantIssuer("api.shop.test", "edge/default")
}

func TestRenderNamesHostsThatTLSOmits(t *testing.T) {
	for entries, want := range map[string]string{
		"{hosts: [a.test], secretName: tls}":                            "b.test c.test",
		"{hosts: [typo.test], secretName: tls}":                         "a.test b.test c.test",
		"{hosts: [a.test], secretName: tls}, {hosts: [b.test, c.test]}": "",
		"{secretName: tls}":                                             "",
		"{hosts: [a.test]}":                                             "",
		"":                                                              "",
	} {
		spec := "spec: {ingressClassName: nginx, " + tlsSpec(entries, "a.test", "b.test", "c.test") + "}"
		input := manifest(refOf("Service", "shop/a"), "spec: {ports: [{name: web, port: 80}]}") +
			manifest(refOf("Ingress", "shop/i"), spec)

		var warnings strings.Builder
		err := render.Command{
			Class: "nginx", Namespace: "default", IngressNginx: true,
			Stdin: strings.NewReader(input), Stdout: io.Discard, Stderr: &warnings,
		}.Run("-")

		var named []string
		for _, host := range []string{"a.test", "b.test", "c.test"} {
			if strings.Contains(warnings.String(), host) {
				named = append(named, host)
			}
		}
		if got := strings.Join(named, " "); err != nil || got != want {
			t.Errorf("tls: [%s]: render names %q, with the error %v, want %q and none", entries, got, err, want)
		}
	}
}

// startWithCertificate serves the Secret shop/tls for shop.test, which tls lists, and api.shop.test, which it omits.
func startWithCertificate(t *testing.T) (*fixture, object.Ref) {
	f := startNginx(t)
	f.certificate("shop/tls", "shop.test", "api.shop.test")
	ingress := f.ingress("shop/i", tlsSpec("{hosts: [shop.test], secretName: tls}", "shop.test", "api.shop.test"))
	f.sync()
	return f, ingress
}

func TestNginxKeepsCertificateAfterBadRenewal(t *testing.T) {
	f, ingress := startWithCertificate(t)
	working := f.secretData("shop/tls")
	f.certificate("shop/next", "shop.test", "api.shop.test")
	f.certificate("shop/issuer")

	for name, c := range map[string]struct{ field, value, event string }{
		"another certificate": {"tls.crt", string(f.secretData("shop/next")["tls.crt"]), "does not match"},
		"the issuer as leaf":  {"tls.crt", string(f.secretData("shop/issuer")["tls.crt"]), "DGate rejects"},
		"no PEM":              {"tls.crt", "error 502", "needs a PEM certificate"},
		"no key":              {"tls.key", "", "needs a PEM certificate"},
	} {
		f.secret("shop/tls")
		maps.Copy(f.secretData("shop/tls"), working)
		f.sync()
		f.wantWarningIf(ingress, "previous certificate", false)

		t.Log(name)
		f.secretData("shop/tls")[c.field] = []byte(c.value)
		for range 2 { // the second time, a new leader knows only what DGate has stored
			f.sync()
			f.wantWarning(ingress, c.event)
			f.wantWarning(ingress, "the previous certificate of Secret shop/tls stays in use")
			f.wantIssuer("shop.test", "shop/tls")
			f.wantIssuer("api.shop.test", "shop/tls")
			f.restart()
		}
	}

	f.sync()
	before := f.admin("GET", "history", "")
	f.trySync(true)
	if after := f.admin("GET", "history", ""); after != before {
		t.Errorf("an audit has changed the history from %s to %s", before, after)
	}

	maps.Copy(f.secretData("shop/tls"), f.secretData("shop/next"))
	f.sync()
	f.wantIssuer("shop.test", "shop/next")

	// A sound renewal may leave out a host that tls does not list.
	f.certificate("shop/tls", "shop.test")
	f.sync()
	f.wantIssuer("api.shop.test", "")
}

func TestNginxGivesUpKeptCertificate(t *testing.T) {
	const listed = "{hosts: [shop.test], secretName: tls}"
	for name, c := range map[string]struct {
		change func(f *fixture)
		want   string
	}{
		"deleted Secret": {func(f *fixture) { delete(f.objects, refOf("Secret", "shop/tls")) }, ""},
		"emptied Secret": {func(f *fixture) { f.secret("shop/tls", "tls.crt", "", "tls.key", "") }, ""},
		"another Secret": {func(f *fixture) {
			f.secret("shop/broken", "tls.crt", "x", "tls.key", "x")
			f.ingress("shop/i", tlsSpec("{secretName: broken}", "shop.test"))
		}, ""},
		"another team": {func(f *fixture) {
			delete(f.objects, refOf("Ingress", "shop/i"))
			f.secret("web/tls", "tls.crt", "x", "tls.key", "x")
			f.ingress("web/i", tlsSpec(listed, "shop.test"))
		}, ""},
		"another certificate": {func(f *fixture) {
			f.certificate("web/tls", "shop.test")
			f.ingress("web/i", tlsSpec(listed, "shop.test"))
		}, "web/tls"},
		"an automatic certificate": {func(f *fixture) {
			f.ingress("web/i", tlsSpec("{}", "shop.test"))
		}, automatic},
		"outside the mode": {func(f *fixture) {
			f.annotate(refOf("IngressClass", "dgate"), "dgate.io/mode", "")
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f, _ := startWithCertificate(t)
			f.mismatchKey("shop/tls")
			f.sync()
			f.wantIssuer("shop.test", "shop/tls")

			c.change(f)
			f.sync()
			f.wantIssuer("shop.test", c.want)
		})
	}
}

func TestNginxKeptCertificateFollowsClientCA(t *testing.T) {
	f, _ := startWithCertificate(t)
	f.mismatchKey("shop/tls")
	f.gateway("edge/main", "listeners: ["+httpsListener+"], "+
		"tls: {frontend: {default: {validation: {caCertificateRefs: [{kind: ConfigMap, name: ca}]}}}}")

	for range 2 {
		f.clientCertificates = f.clientCA("edge/ca", 1)
		f.sync()
		f.wantIssuer("shop.test", "shop/tls")

		// The domain of the port would hide a stale clientCA from a handshake.
		ca := strings.ReplaceAll(string(f.secretData("edge/ca")["tls.crt"]), "\n", `\n`)
		if got := f.admin("GET", "api/v1/domain/NS/ingress-port-443-shop.test", ""); !strings.Contains(got, ca) {
			t.Errorf("got the domain %s, want the clientCA %s", got, ca)
		}
	}
}

func TestNginxKeepsNoExpiredCertificate(t *testing.T) {
	f, ingress := startWithCertificate(t)
	stored := translate.StoredCertificate{
		Cert: string(f.secretData("shop/tls")["tls.crt"]),
		Tags: []string{"secret:shop/tls"},
	}
	f.secret("shop/tls", "tls.crt", "x", "tls.key", "x")

	for months, wantKept := range map[int]bool{11: true, 13: false} {
		f.out.Result = translate.Translate(translate.Input{
			Objects: f.objects, Controller: "dgate.io/test", SparePorts: 3,
			Now: time.Now().AddDate(0, months, 0),
			StoredCertificates: map[string]map[string]translate.StoredCertificate{
				"k8s.edge.main": {"ingress-port-443-shop.test": stored},
			},
		})
		f.wantWarningIf(ingress, "previous certificate", wantKept)
	}
}

func TestNginxNewPathOnTLSHostRaisesNoAlarm(t *testing.T) {
	f := startNginx(t)
	f.certificate("shop/tls", "*.shop.test")
	addresses := []string{"whitelist-source-range", "10.0.0.0/8"}
	login := []string{"auth-url", "http://a.shop.svc/check"}
	limits := []string{"proxy-body-size", "1m", "enable-cors", "true"}

	for name, c := range map[string]struct{ root, added []string }{
		"open":          {nil, nil},
		"new-addresses": {nil, addresses},
		"new-login":     {nil, login},
		"addresses":     {addresses, addresses},
		"login":         {login, login},
		"limits":        {limits, limits},
		"new-limits":    {login, slices.Concat(login, limits)},
	} {
		for _, service := range []string{"a", "b"} {
			host := name + "-" + service + ".shop.test"
			f.annotate(f.ingress("shop/"+host, tlsSpec("{secretName: tls}", host)), c.root...)

			added := f.ingress("shop/api."+host, "rules: ["+ingressRule(host, "Prefix", "/api", service)+"]")
			f.annotate(added, c.added...)
			f.want("GET http://"+host+"/api", "308")
			for _, warning := range f.out.Warnings {
				if strings.Contains(warning.Message, "may admit more clients") {
					t.Errorf("a new path on %s: got the warning %q, want no alarm", host, warning.Message)
				}
			}
		}
	}
}
