package node

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/tests/acme"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// acmeCaddyfile is for a node of a cluster that gets its certificates from an ACME server.
const acmeCaddyfile = `{
	admin {$ADMIN_ADDR}
	default_bind {$BIND}
	http_port {$HTTP_PORT}
	https_port {$HTTPS_PORT}
	skip_install_trust
	grace_period 2s
	email ops@example.test
	log {
		level DEBUG
	}
	storage dgate
	dgate {
		{$CLUSTER}
		certificates {
			per_hour off
			per_namespace off
		}
	}
	on_demand_tls {
		permission dgate
	}
}

https:// {
	tls {
		on_demand
		get_certificate dgate
		issuer acme {
			dir {$ACME_URL}
			trusted_roots {$ACME_ROOT}
			{$ACME_OPTIONS}
		}
	}
	dgate {
		client_certificates
	}
}
`

// nodes are Caddys with one store, and an ACME server.
type nodes struct {
	t    *testing.T
	all  []*https
	acme *acme.Server
}

// startACME starts n nodes, which have the same ports at addresses of their own.
func startACME(t *testing.T, n int, options acme.Options, issuer string) *nodes {
	t.Helper()
	c := &nodes{t: t}
	var first map[string]string
	for i := range n {
		caddy := harness.New(t, acmeCaddyfile)
		if i == 0 {
			first = caddy.Env()
		}
		caddy.Setenv("HTTP_PORT", first["HTTP_PORT"])
		caddy.Setenv("HTTPS_PORT", first["HTTPS_PORT"])
		caddy.Setenv("BIND", fmt.Sprintf("127.0.0.%d", i+1))
		c.all = append(c.all, &https{caddy, t})
	}

	options.HTTPPort, _ = strconv.Atoi(first["HTTP_PORT"])
	options.TLSPort, _ = strconv.Atoi(first["HTTPS_PORT"])
	c.acme = acme.Start(t, options)
	for _, h := range c.all {
		h.Setenv("ACME_URL", c.acme.URL)
		h.Setenv("ACME_ROOT", c.acme.RootFile)
	}

	c.configure(issuer)
	t.Cleanup(func() { // at once, which takes a third of the time
		c.each(func(caddy *harness.Caddy) error {
			if !caddy.Running() {
				return nil
			}
			return caddy.Stop()
		})
	})

	c.each((*harness.Caddy).Start)
	c.all[0].putEchoRoute("default")
	return c
}

// configure writes the configuration of all nodes, with options for the issuer.
func (c *nodes) configure(issuer string) {
	c.t.Helper()
	for _, h := range c.all {
		cluster := ""
		if n := len(c.all); n > 1 {
			cluster = fmt.Sprintf(
				"cluster {\n secret \"a secret of all of these nodes\"\n listen %s\n advertise %[1]s\n expect %d\n",
				h.Raft,
				n,
			)
			for _, other := range c.all {
				cluster += " join " + other.Raft + "\n"
			}
			cluster += "}\n"
		}

		err := h.Write(strings.NewReplacer("{$ACME_OPTIONS}", issuer, "{$CLUSTER}", cluster).Replace(acmeCaddyfile))
		if err != nil {
			c.t.Fatal(err)
		}
	}
}

// each does something with all nodes at once.
func (c *nodes) each(do func(*harness.Caddy) error) {
	c.t.Helper()
	var running sync.WaitGroup
	errs := make([]error, len(c.all))
	for i, h := range c.all {
		running.Go(func() { errs[i] = do(h.Caddy) })
	}
	running.Wait()
	if err := errors.Join(errs...); err != nil {
		c.t.Fatal(err)
	}
}

// addAndCheckDomain puts a domain for one name at a node, and has it served by all.
func (c *nodes) addAndCheckDomain(at int, name string) {
	c.t.Helper()
	c.all[at].putDomain(strings.ReplaceAll(name, ".", "-"), map[string]any{"patterns": []string{name}})
	c.checkSameCertificate(name)
}

// checkSameCertificate checks that all nodes serve the same certificate for a name, issued by the ACME server, and
// that it was ordered once.
func (c *nodes) checkSameCertificate(name string) *x509.Certificate {
	c.t.Helper()
	var leaf *x509.Certificate
	for i, h := range c.all {
		if !h.Running() {
			continue
		}
		var got *x509.Certificate
		err := harness.Await(func() (err error) { // a change takes a moment to come to the other nodes
			got, err = h.handshake(name)
			return err
		})

		switch {
		case err != nil:
			c.t.Errorf("%s from node %d: %v", name, i, err)
		case got.VerifyHostname(name) != nil || !c.acme.Issued(got):
			c.t.Errorf("%s from node %d: a certificate for %v by %s", name, i, got.DNSNames, got.Issuer)
		case leaf != nil && !got.Equal(leaf):
			c.t.Errorf("%s from node %d: another certificate than from the others", name, i)
		}

		leaf = got
	}

	if n := c.acme.Orders(name); n != 1 {
		c.t.Errorf("%s was ordered %d times", name, n)
	}
	return leaf
}

// Certificates come from an ACME server, for what domains name and for nothing else.
//
// These tests wait more than they do, for locks of nodes that are dead:
// four of them at a time take the place of one.
func TestACME(t *testing.T) {
	mark.Faults(t)
	t.Parallel()
	domains := 4
	if *long {
		domains = 100
	}

	type test struct {
		name string
		test func(t *testing.T)
	}
	tests := []test{
		{"three nodes", func(t *testing.T) { testACME(t, 3, domains) }},
		{"renewal by one node", func(t *testing.T) { testACMERenewal(t, 1) }},
	}
	if faults || *long { // what takes longest comes first
		tests = append([]test{
			{"the leader is killed while it orders", func(t *testing.T) { testACMELeaderKilled(t, true) }},
			{"the leader is killed while another node orders", func(t *testing.T) { testACMELeaderKilled(t, false) }},
			{"renewal by three nodes", func(t *testing.T) { testACMERenewal(t, 3) }},
			{"one node", func(t *testing.T) { testACME(t, 1, domains) }},
		}, tests...)
	}

	var running sync.WaitGroup
	places := make(chan struct{}, 4)
	for _, tt := range tests {
		places <- struct{}{}
		running.Go(func() {
			defer func() { <-places }()
			t.Run(tt.name, tt.test)
		})
	}

	running.Wait()
}

// testACME has n nodes serve some domains, and then others with which something happens. Any node can
// take the domain, the client, and the challenge. Caddy orders at most ten certificates in ten seconds.
func testACME(t *testing.T, n, domains int) {
	c := startACME(t, n, acme.Options{BadNonces: 10}, "")
	name := func(i int) string { return fmt.Sprintf("www%d.example.test", i) }
	began := time.Now()
	for i := range domains {
		c.all[i%n].putDomain(fmt.Sprintf("www%d", i), map[string]any{"patterns": []string{name(i)}})
	}

	var clients sync.WaitGroup
	slots := make(chan struct{}, 8)
	for i := range domains {
		slots <- struct{}{}
		clients.Go(func() {
			defer func() { <-slots }()
			c.checkSameCertificate(name(i))
		})
	}

	clients.Wait()
	t.Logf("%d domains are served by %d nodes after %v", domains, n, time.Since(began).Round(time.Millisecond))
	h := c.all[0]
	t.Run("a stranger", func(t *testing.T) {
		for _, h := range c.all {
			if _, err := h.handshake("stranger.test"); err == nil {
				t.Error("a stranger's name is served")
			}
		}
		if c.acme.Orders("stranger.test") != 0 {
			t.Error("a stranger's name was ordered")
		}
	})

	t.Run("removed, added again, and moved", func(t *testing.T) {
		h.putDomain("moving", map[string]any{"patterns": []string{"moving.test"}})
		before := c.checkSameCertificate("moving.test")
		h.remove("domain/default/moving")
		if resp, _, err := h.get(nil, "moving.test"); err != nil || resp.StatusCode != 421 {
			t.Errorf("without its domain: %v %v", resp, err)
		}

		h.putDomain("moving", map[string]any{"patterns": []string{"moving.test"}})
		if after := c.checkSameCertificate("moving.test"); !after.Equal(before) {
			t.Error("it has another certificate when it is back")
		}
		h.remove("domain/default/moving")
		h.putEchoRoute("other")
		h.putDomain("other/moving", map[string]any{"patterns": []string{"moving.test"}})
		if after := c.checkSameCertificate("moving.test"); !after.Equal(before) {
			t.Error("it has another certificate in another namespace")
		}
		if _, body, err := h.get(nil, "moving.test"); err != nil || !strings.Contains(body, `"namespace":"other"`) {
			t.Errorf("it answers %s, %v", body, err)
		}
	})

	t.Run("refused", func(t *testing.T) {
		var refused atomic.Int64
		c.acme.Refuse(func(name string) *acme.Problem {
			if strings.HasPrefix(name, "refused") {
				refused.Add(1)
				return &acme.Problem{
					Type:   "urn:ietf:params:acme:error:rateLimited",
					Status: http.StatusTooManyRequests,
					Detail: "too many certificates already issued",
				}
			}
			return nil
		})

		h.putDomain("refused", map[string]any{"patterns": []string{"refused.test"}})
		if _, err := h.handshake("refused.test"); err == nil {
			t.Error("the handshake for refused.test succeeded, want no certificate after the CA refused")
		}
		if n == 1 { // it remembers
			c.each((*harness.Caddy).Restart)
		}

		orders := refused.Load()
		for i, other := range c.all { // they have learned of it, and do not try too
			if _, err := other.handshake("refused.test"); err == nil {
				t.Errorf("the handshake at node %d succeeded, want no certificate after the CA refused", i)
			}
			if got := other.domainStatus("default/refused").Names[0]; !strings.Contains(
				got.Error, "too many certificates already issued",
			) {
				t.Errorf("status at node %d = %+v, want the CA's error about too many certificates", i, got)
			}
		}

		if after := refused.Load(); orders == 0 || after != orders {
			t.Errorf("%d orders, and %d after handshakes at all nodes; want at least one, then no more", orders, after)
		}

		got := h.domainStatus("default/refused").Names[0]
		if got.Source != "none" {
			t.Errorf("status after the refusal = %+v, want the source none", got)
		}
		if !strings.Contains(got.Error, "too many certificates already issued") {
			t.Errorf("error after the refusal = %q, want the CA's text about too many certificates", got.Error)
		}
		if got.ErrorType != "urn:ietf:params:acme:error:rateLimited" {
			t.Errorf("error type after the refusal = %q, want ACME's rateLimited", got.ErrorType)
		}
		if got.NextTry == nil {
			t.Errorf("status after the refusal = %+v, want the time of the next try", got)
		}
		if got.ErrorTime == nil {
			t.Errorf("status after the refusal = %+v, want the time of the error", got)
		}

		c.acme.Refuse(nil)
		if _, err := h.handshake("refused.test"); err == nil {
			t.Error("the handshake right after the refusal succeeded, want no new order before the next try")
		}
		h.putDomain("refused", map[string]any{"patterns": []string{"refused.test"}, "tags": []string{"again"}})
		c.checkSameCertificate("refused.test")
		(&fixture.Gateway{T: t, Caddy: h.Caddy}).AwaitEvent("certificate", event.Failing)

		for i, h := range c.all {
			if a, err := harness.Get(h.Admin + "/dgate/metrics"); err != nil ||
				strings.Contains(a.Body, `dgate_domain_certificate_failing{domain="refused"`) {
				t.Errorf("metrics of node %d: error %v, want a page that no longer shows the domain as failing", i, err)
			}

			got := h.domainStatus("default/refused").Names[0]
			if got.Source != "issued" {
				t.Errorf("status at node %d after the new order = %+v, want the source issued", i, got)
			}
			if got.Error != "" {
				t.Errorf("error at node %d after the new order = %q, want none", i, got.Error)
			}
			if got.NextTry != nil {
				t.Errorf("next try at node %d after the new order = %v, want none", i, got.NextTry)
			}
		}
	})

	t.Run("refused for a registered domain", func(t *testing.T) {
		var refused atomic.Int64
		c.acme.Refuse(func(name string) *acme.Problem {
			if !strings.HasSuffix(name, ".limited.test") {
				return nil
			}
			refused.Add(1)
			return &acme.Problem{
				Type:   "urn:ietf:params:acme:error:rateLimited",
				Status: http.StatusTooManyRequests,
				Detail: `too many certificates (50) already issued for "limited.test" in the last 168h0m0s, retry after 2099-01-01 00:00:00 UTC`,
			}
		})
		defer c.acme.Refuse(nil)

		patterns := []string{"*.limited.test", "c.limited.test"}
		h.putDomain("limited", map[string]any{"patterns": patterns, "tls": "each"})
		for _, name := range []string{"a.limited.test", "b.limited.test", "c.limited.test"} {
			if _, err := h.handshake(name); err == nil {
				t.Errorf("the handshake for %s succeeded, want no certificate beyond the CA's limit", name)
			}
		}

		if n := refused.Load(); n != 1 {
			t.Errorf("there were %d orders, want one", n)
		}

		got := h.domainStatus("default/limited").Names
		switch {
		case len(got) != 1:
			t.Errorf("status of the limited domain = %+v, want one name", got)
		case got[0].Name != "c.limited.test":
			t.Errorf("status of the limited domain = %+v, want the name c.limited.test", got)
		case got[0].NextTry == nil || got[0].NextTry.Year() != 2099:
			t.Errorf("status of the limited domain = %+v, want the next try in 2099, as the CA said", got)
		case !strings.Contains(got[0].Error, "too many certificates"):
			t.Errorf("status of the limited domain = %+v, want the CA's error about too many certificates", got)
		}

		c.acme.Refuse(nil)
		h.putDomain("limited", map[string]any{"patterns": patterns, "tls": "each", "tags": []string{"again"}})
		c.checkSameCertificate("b.limited.test")
	})

	t.Run("nobody there", func(t *testing.T) {
		c.acme.DNS.AddDNSARecord("elsewhere.test", []string{"127.0.0.99"})
		h.putDomain("elsewhere", map[string]any{"patterns": []string{"elsewhere.test"}})
		if _, err := h.handshake("elsewhere.test"); err == nil {
			t.Error("the handshake succeeded, want no certificate for a name that resolves elsewhere")
		}
		if got := h.domainStatus("default/elsewhere").Names[0]; got.Error == "" {
			t.Errorf("status of a name that resolves elsewhere = %+v, want an error", got)
		}
	})

	t.Run("in advance", func(t *testing.T) {
		h.putDomain("early", map[string]any{
			"patterns": []string{"early1.test", "early2.test", "early3.test"}, "prefetch": true,
		})
		err := harness.Await(func() error {
			for _, name := range h.domainStatus("default/early").Names {
				if name.Source != "issued" {
					return fmt.Errorf("%+v", name)
				}
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}

		for i := range 3 {
			c.checkSameCertificate(fmt.Sprintf("early%d.test", i+1))
		}
	})

	t.Run("revoked", func(t *testing.T) {
		h.putDomain("revoked", map[string]any{"patterns": []string{"revoked.test"}})
		before := c.checkSameCertificate("revoked.test")
		c.acme.Revoke(before)
		c.awaitNewCertificate("revoked.test", before)
	})

	t.Run("after a restart, without the ACME server", func(t *testing.T) {
		c.acme.Refuse(func(string) *acme.Problem {
			return &acme.Problem{Type: "urn:ietf:params:acme:error:serverInternal", Status: 500, Detail: "down"}
		})
		defer c.acme.Refuse(nil)
		if err := h.Restart(); err != nil {
			t.Fatal(err)
		}
		c.checkSameCertificate("www0.example.test")
	})
}

// awaitNewCertificate waits until all nodes serve another certificate for a name than before.
func (c *nodes) awaitNewCertificate(name string, before *x509.Certificate) {
	c.t.Helper()
	for i, h := range c.all {
		err := harness.Await(func() error {
			got, err := h.handshake(name)
			switch {
			case err != nil:
				return err
			case got.Equal(before):
				return errors.New("it is still the same certificate")
			case !c.acme.Issued(got) || got.VerifyHostname(name) != nil:
				return fmt.Errorf("it is a certificate for %v by %s", got.DNSNames, got.Issuer)
			}
			return nil
		})
		if err != nil {
			c.t.Errorf("%s from node %d: %v", name, i, err)
		}
	}
}

// testACMERenewal has an ACME server whose first two certificates are due to be renewed when they are
// issued: each is replaced once, whichever node is asked, and there is always one to serve.
func testACMERenewal(t *testing.T, n int) {
	c := startACME(t, n, acme.Options{Old: 2}, "")
	c.all[0].putDomain("due", map[string]any{"patterns": []string{"due.test"}})
	for i, h := range c.all {
		served := false
		err := harness.Await(func() error {
			got, err := h.handshake("due.test")
			switch {
			case err != nil && served:
				t.Errorf("node %d has no certificate any more: %v", i, err)
				return nil
			case err != nil: // the domain takes a moment to come to the other nodes
				return err
			}

			served = true
			if time.Since(got.NotBefore) > 24*time.Hour {
				return errors.New("it serves a certificate that is due to be renewed")
			}
			return nil
		})
		if err != nil {
			t.Errorf("node %d: %v", i, err)
		}
	}

	if orders := c.acme.Orders("due.test"); orders != 3 {
		t.Errorf("there were %d orders, want one and two renewals", orders)
	}
}

// TestACMEChallenges has both kinds of challenges answered, whichever node the ACME server asks.
func TestACMEChallenges(t *testing.T) {
	mark.Thorough(t)
	mark.Racing(t)
	t.Parallel()
	const n = 3
	c := startACME(t, n, acme.Options{}, "disable_tlsalpn_challenge")

	for _, kind := range []string{"http", "tlsalpn"} {
		if kind == "tlsalpn" {
			c.configure("disable_http_challenge")
			c.each((*harness.Caddy).Reload)
		}

		for i := range n {
			name := fmt.Sprintf("%s%d.test", kind, i)
			c.acme.DNS.AddDNSARecord(name, []string{c.all[(i+1)%n].Env()["BIND"]}) // not the node that orders
			c.all[i].putDomain(strings.ReplaceAll(name, ".", "-"), map[string]any{"patterns": []string{name}})
			if _, err := c.all[i].handshake(name); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			c.checkSameCertificate(name)
		}
	}
}

// testACMELeaderKilled has an order under way when the leader dies: it comes to its end, or another
// node makes it.
func testACMELeaderKilled(t *testing.T, leads bool) {
	c := startACME(t, 3, acme.Options{}, "")
	name := fmt.Sprintf("killed-%v.test", leads)
	c.addAndCheckDomain(0, "before.test")
	leader := c.leader()
	orders := leader
	if !leads {
		orders = (leader + 1) % 3
	}

	c.acme.DNS.AddDNSARecord(name, []string{c.all[(leader+2)%3].Env()["BIND"]}) // who lives, and does not order
	asked, killed := make(chan struct{}), make(chan struct{})
	var first sync.Once
	c.acme.Refuse(func(name string) (problem *acme.Problem) {
		first.Do(func() {
			close(asked)
			<-killed
			if leads { // who has asked is gone
				problem = &acme.Problem{Type: "urn:ietf:params:acme:error:serverInternal", Status: 500, Detail: "gone"}
			}
		})
		return problem
	})

	c.all[leader].putDomain("killed", map[string]any{"patterns": []string{name}})
	answer := make(chan error, 1)
	go func() {
		answer <- harness.Await(func() error {
			_, err := c.all[orders].handshake(name)
			if err != nil && leads {
				return nil // as expected
			}
			return err
		})
	}()

	select {
	case <-asked:
	case <-time.After(harness.Patience):
		t.Fatal("nobody orders")
	}

	if err := c.all[leader].Kill(); err != nil {
		t.Fatal(err)
	}
	close(killed)
	if err := <-answer; err != nil {
		t.Errorf("the client of the node that orders: %v", err)
	}

	c.checkSameCertificate(name)
	if err := c.all[leader].Start(); err != nil {
		t.Fatal(err)
	}
	c.checkSameCertificate(name)
}

// leader is the node that leads.
func (c *nodes) leader() int {
	c.t.Helper()
	found := -1
	err := harness.Await(func() error {
		for i, h := range c.all {
			a, err := harness.Get(h.Admin + "/dgate/cluster/status")
			if err == nil && strings.Contains(a.Body, `"role":"leader"`) {
				found = i
				return nil
			}
		}
		return errors.New("nobody leads")
	})
	if err != nil {
		c.t.Fatal(err)
	}

	return found
}
