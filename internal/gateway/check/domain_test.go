package check

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

// What is valid in a domain, but probably not meant, is warned of.
func TestDomainWarnings(t *testing.T) {
	_, key := resourcetest.Certificate(t)
	end := time.Now().Add(60 * 24 * time.Hour).UTC()
	valid := resourcetest.Until(t, key, end, "a.com")
	soon := resourcetest.Until(t, key, end.Add(-55*24*time.Hour), "a.com")

	tests := map[string]struct {
		in   resource.Domain
		want []string
	}{
		"ends soon": {
			resource.Domain{Patterns: []string{"a.com"}, Cert: soon},
			[]string{
				"domain d: its certificate expires in 4 days, at " + end.Add(-55*24*time.Hour).Format(time.RFC3339),
			},
		},
		"underscores": {
			resource.Domain{Patterns: []string{"_a.com", "*._b.com"}, TLS: "each"},
			[]string{"domain d: no certificate is obtained for _a.com, because of the underscore"},
		},
		"no dot": {
			resource.Domain{Patterns: []string{"*a.com"}, TLS: "each"},
			[]string{
				"domain d: no certificates are obtained under *a.com, which also matches unrelated hosts; did you mean *.a.com?",
			},
		},
		"taken": {
			resource.Domain{Patterns: []string{"a.com"}, Cert: valid, Priority: -1},
			[]string{
				"domain d: its certificate is not served for a.com, because requests for it are routed in the namespace n1",
			},
		},
		"nothing odd": {resource.Domain{Patterns: []string{"a.com", "[::1]"}, Cert: valid}, nil},
		"a dot first": {
			resource.Domain{Patterns: []string{".a.com"}},
			[]string{
				"domain d: pattern .a.com matches nothing, because no host begins with a dot; did you mean *.a.com?",
			},
		},
		"a port": {
			resource.Domain{Patterns: []string{"a.com", "a.com:8080"}},
			[]string{"domain d: pattern a.com:8080 matches nothing, because hosts are compared without their port"},
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			g, w := newFollowingGateway(t, 0)
			if name == "taken" {
				gatewaytest.Apply(
					t, w, append(gatewaytest.InNamespaces("n1"), gatewaytest.Domain("n1", "other", 0, "a.com"))...,
				)
			}

			tt.in.Name, tt.in.Namespace = "d", "default"
			if tt.in.Cert != "" {
				tt.in.PrivateKey = key
			}
			got, err := Changes{g}.Check(t.Context(), w.Store.DB(), []change.Change{{Object: &tt.in}})
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tt.want, got.Messages()); diff != "" {
				t.Errorf("warnings (-want +got):\n%s", diff)
			}
		})
	}
}

// A certificate that has expired is refused, unless it is stored already: resource files are put again
// at each start. One that is not valid yet is warned of.
func TestDatesOfCertificates(t *testing.T) {
	t.Parallel()
	_, key := resourcetest.Certificate(t)
	cert := resourcetest.Until(t, key, time.Now().Add(90*24*time.Hour), "a.com")
	leaf := (&resource.Domain{Cert: cert}).ParseLeafCertificate()
	d := &resource.Domain{Name: "d", Namespace: "default", Patterns: []string{"a.com"}, Cert: cert, PrivateKey: key}
	_, w := newFollowingGateway(t, 0)
	later := leaf.NotAfter.Add(time.Minute)
	expired := "expired at " + leaf.NotAfter.Format(time.RFC3339)

	datesOf := func(d *resource.Domain, now time.Time) ([]string, error) {
		c := &checker{db: w.Store.DB(), changes: []change.Change{{Object: d}}, now: now}
		c.checkCertificateDates()
		return c.findings.Messages(), errors.Join(c.errs...)
	}

	check := func(when string, now time.Time, warning, problem string) {
		t.Helper()
		warnings, err := datesOf(d, now)
		if text := strings.Join(warnings, "\n"); text != warning {
			t.Errorf("%s: warnings %q, want %q", when, text, warning)
		}
		if err == nil && problem != "" {
			t.Errorf("%s: the certificate was accepted, want the error %q", when, problem)
		}
		if err != nil && err.Error() != problem {
			t.Errorf("%s: error of the date check = %q, want %q", when, err, problem)
		}
	}

	check("a valid one", time.Now(), "", "")
	check(
		"one of the future", leaf.NotBefore.Add(-time.Minute),
		"domain d: its certificate is not valid before "+leaf.NotBefore.Format(time.RFC3339), "",
	)

	check("an expired one", later, "", "domain default/d: cert "+expired)
	op, err := state.Put(d, state.Condition{}) // the key as it is: nothing reads it here
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Store.Propose(t.Context(), op); err != nil {
		t.Fatal(err)
	}

	check("one that is stored", later, "domain d: its certificate "+expired, "")
	chained := resource.Clone(d).(*resource.Domain)
	chained.Cert = resourcetest.Renew(t, key, "a.com") + resourcetest.Expired(t, key)
	_, err = datesOf(chained, time.Now())
	if err == nil || !strings.Contains(err.Error(), "cert certificate 2 of the chain, of test, expired at ") {
		t.Errorf("checking an expired chain = %v, want an error that certificate 2 has expired", err)
	}
}

// The stored domains say nothing about the hosts of a route that comes with a domain.
func TestHostWarnings(t *testing.T) {
	g, w := newFollowingGateway(t, 0)
	gatewaytest.Apply(t, w, gatewaytest.ParseChanges("domain old old.test")...)
	const route = "route n GET /n >s @new.test"
	for changes, want := range map[string]string{
		route:                           "route n: no domain of namespace default matches host new.test",
		route + "; domain new new.test": "",
		"domain new new.test;" + route:  "",
	} {
		if got := strings.Join(checkWarnings(t, g, w, gatewaytest.ParseChanges(changes)...), "\n"); got != want {
			t.Errorf("%s: got %q, want %q", changes, got, want)
		}
	}
}

func TestTakenHostWarnings(t *testing.T) {
	g, w := newFollowingGateway(t, 0)
	gatewaytest.Apply(t, w, gatewaytest.ParseChanges(
		"namespace b; domain b/old old.test; route docs GET /d @docs.test; route lost GET /l @old.test",
	)...)

	const taken = "domain b/d takes host docs.test from route default/docs"
	for changes, want := range map[string]string{
		"domain b/d docs.test": taken,
		"domain b/d *.test":    taken,
		"domain b/d blog.test": "",
		"domain d docs.test":   "",

		"domain b/d docs.test; -route docs; route b/docs GET /d @docs.test": "",
		"domain b/d docs.test; route docs GET /d @other.test":               "",

		"domain b/d n.test; route n GET /n @n.test": "domain b/d takes host n.test from route default/n",
	} {
		got := slices.DeleteFunc(checkWarnings(t, g, w, gatewaytest.ParseChanges(changes)...), func(m string) bool {
			return !strings.Contains(m, "takes host")
		})
		if strings.Join(got, "\n") != want {
			t.Errorf("%s: got %q, want %q", changes, got, want)
		}
	}
}
