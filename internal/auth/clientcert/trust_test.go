package clientcert

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// holder is a certificate with its key. Each may issue others.
type holder struct {
	t    *testing.T
	cert *x509.Certificate
	key  ed25519.PrivateKey
}

func newRoot(t *testing.T, name string) *holder { return (&holder{t: t}).issue(name, 1) }

func (h *holder) issue(name string, serial int64, edits ...func(*x509.Certificate)) *holder {
	public, key, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(serial), Subject: pkix.Name{CommonName: name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	for _, edit := range edits {
		edit(template)
	}

	issuer := h
	if h.cert == nil {
		issuer = &holder{cert: template, key: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, issuer.cert, public, issuer.key)
	if err != nil {
		h.t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		h.t.Fatal(err)
	}
	return &holder{t: h.t, cert: cert, key: key}
}

func (h *holder) pem() string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: h.cert.Raw}))
}

// list returns a revocation list that has been outdated for years.
func (h *holder) list(number int64, reason int, serials ...int64) string {
	issued := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	template := &x509.RevocationList{Number: big.NewInt(number), ThisUpdate: issued, NextUpdate: issued.Add(time.Hour)}
	for _, serial := range serials {
		template.RevokedCertificateEntries = append(template.RevokedCertificateEntries, x509.RevocationListEntry{
			SerialNumber: big.NewInt(serial), RevocationTime: issued, ReasonCode: reason,
		})
	}

	der, err := x509.CreateRevocationList(rand.Reader, template, h.cert, h.key)
	if err != nil {
		h.t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der}))
}

func TestReasonsForRefusal(t *testing.T) {
	const keyCompromise, removeFromCRL = 1, 8
	root := newRoot(t, "root")
	namesake := newRoot(t, "root")
	middle := root.issue("middle", 2)
	lower := middle.issue("lower", 3)
	revokesMiddle := root.list(1, keyCompromise, 2)
	revokes7 := root.list(1, keyCompromise, 7)

	expired := func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }
	early := func(c *x509.Certificate) { c.NotBefore = time.Now().Add(30 * time.Minute) }
	forServers := func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} }
	expiredCA := root.issue("old", 4, expired)

	for name, tt := range map[string]struct {
		moreCAs, lists string
		chain          []*holder
		want           string // "" if the client is admitted
	}{
		"listed":            {lists: revokes7, chain: []*holder{root.issue("a", 7)}, want: "revoked"},
		"not listed":        {lists: revokes7, chain: []*holder{root.issue("a", 8)}},
		"in a second list":  {lists: revokesMiddle + revokes7, chain: []*holder{root.issue("a", 7)}, want: "revoked"},
		"removeFromCRL":     {lists: root.list(1, removeFromCRL, 7), chain: []*holder{root.issue("a", 7)}},
		"the root's serial": {lists: root.list(1, keyCompromise, 1), chain: []*holder{root.issue("a", 7)}},
		"a CA with the same name and its own list": {
			moreCAs: namesake.pem(), lists: revokes7 + namesake.list(1, 0), chain: []*holder{namesake.issue("a", 7)},
		},
		"an intermediate without a list": {lists: revokes7, chain: []*holder{middle.issue("a", 7), middle}},
		"a revoked intermediate that is sent": {
			lists: revokesMiddle, chain: []*holder{middle.issue("a", 7), middle}, want: "revoked",
		},
		"a revoked intermediate in clientCA": {
			moreCAs: middle.pem(), lists: revokesMiddle, chain: []*holder{middle.issue("a", 7)}, want: "revoked",
		},
		"a CA below a revoked one": {
			moreCAs: lower.pem() + middle.pem(), lists: revokesMiddle, chain: []*holder{lower.issue("a", 7)},
			want: "revoked",
		},
		"an unreadable list": {lists: "damaged", chain: []*holder{root.issue("a", 7)}, want: "invalid"},
		"no certificate":     {want: "no_certificate"},
		"another CA":         {chain: []*holder{namesake.issue("a", 7)}, want: "unknown_ca"},
		"expired":            {chain: []*holder{root.issue("a", 7, expired)}, want: "expired"},
		"not yet valid":      {chain: []*holder{root.issue("a", 7, early)}, want: "not_yet_valid"},
		"for servers":        {chain: []*holder{root.issue("a", 7, forServers)}, want: "wrong_usage"},
		"an expired CA":      {moreCAs: expiredCA.pem(), chain: []*holder{expiredCA.issue("a", 7)}, want: "ca_expired"},
	} {
		t.Run(name, func(t *testing.T) {
			domain := &resource.Domain{ClientCA: root.pem() + tt.moreCAs, ClientCRL: tt.lists}
			_, err := admit(domain, chainOf(tt.chain...))
			var refusals Refusals
			refusals.Record(err)

			got := ""
			for _, refusal := range refusals.Latest(domain.Key()) {
				got += refusal.Reason
			}
			if got != tt.want || (err == nil) != (tt.want == "") {
				t.Errorf("got the reason %q (%v), want %q", got, err, tt.want)
			}
		})
	}
}

func TestLostCRLs(t *testing.T) {
	a, b := newRoot(t, "a"), newRoot(t, "b")
	both := a.pem() + b.pem()
	before := NewVerifier(&resource.Domain{ClientCA: both, ClientCRL: a.list(5, 1, 7) + b.list(5, 1)})

	for name, tt := range map[string]struct {
		cas, lists string
		want       []string
	}{
		"newer, without an expired serial": {cas: both, lists: a.list(6, 1) + b.list(5, 1)},
		"removed with its CA":              {cas: b.pem(), lists: b.list(5, 1)},
		"older":                            {cas: both, lists: a.list(4, 1) + b.list(5, 1), want: []string{"CN=a"}},
		"removed":                          {cas: both, want: []string{"CN=a", "CN=b"}},
	} {
		got := NewVerifier(&resource.Domain{ClientCA: tt.cas, ClientCRL: tt.lists}).LostCRLs(before)
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestRefusalsAreBounded(t *testing.T) {
	domain := &resource.Domain{ClientCA: newRoot(t, "root").pem()}
	verifier := NewVerifier(domain)
	stranger := newRoot(t, "stranger")

	var refusals Refusals
	for i := range 2 * MaxRefusals {
		cert := stranger.issue(fmt.Sprint(i, "\x1b\n", strings.Repeat("é", 1000)), 2).cert
		for range 3 {
			_, err := verifier.Admit([]*x509.Certificate{cert}, nil)
			refusals.Record(err)
		}
	}

	latest := refusals.Latest(domain.Key())
	if got := refusals.Counts(domain.Key())["unknown_ca"]; got != 6*MaxRefusals || len(latest) != MaxRefusals {
		t.Fatalf("got the count %d and %d entries, want %d and %d", got, len(latest), 6*MaxRefusals, MaxRefusals)
	}
	newest := latest[0]
	if !strings.HasPrefix(newest.Subject, `CN=39\1B\0Aé`) || len(newest.Subject) > maxTextSize+3 {
		t.Errorf("got the subject %q, want that of the last certificate, short and escaped", newest.Subject)
	}
	if newest.Count != 3 {
		t.Errorf("the last certificate is counted %d times, want 3", newest.Count)
	}

	refusals.Retain(nil)
	if got := refusals.Latest(domain.Key()); got != nil {
		t.Errorf("a deleted domain: got %v, want no refusals", got)
	}
}

func TestSubjectDN(t *testing.T) {
	attribute := func(value string, oid ...int) pkix.AttributeTypeAndValue {
		return pkix.AttributeTypeAndValue{Type: oid, Value: value}
	}
	cn := func(value string) pkix.AttributeTypeAndValue { return attribute(value, 2, 5, 4, 3) }
	dc := attribute("corp", 0, 9, 2342, 19200300, 100, 1, 25)

	root := newRoot(t, "root")
	for want, attributes := range map[string][]pkix.AttributeTypeAndValue{
		"":                            nil,
		"CN=orders,CN=Users,DC=corp":  {dc, cn("Users"), cn("orders")},
		`CN=orders\,CN=Users,DC=corp`: {dc, cn("orders,CN=Users")},
		`CN=\#Zoë \+ \"a\\b\"\ `:      {cn(`#Zoë + "a\b" `)},
		"1.2.3=#130178":               {attribute("x", 1, 2, 3)},
	} {
		cert := root.issue("", 2, func(c *x509.Certificate) { c.Subject.ExtraNames = attributes }).cert
		if got := Describe(cert).SubjectDN; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestSubjectKeepsAllAttributes(t *testing.T) {
	attribute := func(id int, value string) pkix.AttributeTypeAndValue {
		return pkix.AttributeTypeAndValue{Type: []int{2, 5, 4, id}, Value: value}
	}
	const cn, serialNumber, o, ou = 3, 5, 10, 11

	root := newRoot(t, "root")
	for want, attributes := range map[string][]pkix.AttributeTypeAndValue{
		"CN=kim,CN=Users":               {attribute(cn, "Users"), attribute(cn, "kim")},
		"CN=kim,CN=Guests":              {attribute(cn, "Guests"), attribute(cn, "kim")},
		"serialNumber=2,serialNumber=1": {attribute(serialNumber, "1"), attribute(serialNumber, "2")},
		// These differ from subjectDN, and must stay, because they are the IDs of users.
		"CN=kim,O=corp":    {attribute(cn, "kim"), attribute(o, "corp")},
		"CN=kim,OU=a+OU=b": {attribute(ou, "a"), attribute(ou, "b"), attribute(cn, "kim")},
	} {
		named := root.issue("", 2, func(c *x509.Certificate) { c.Subject.ExtraNames = attributes })
		if got := Describe(named.cert).Subject; got != want {
			t.Errorf("got the subject %q, want %q", got, want)
		}
		if got := Describe(named.issue("a", 3).cert).Issuer; got != want {
			t.Errorf("got the issuer %q, want %q", got, want)
		}
	}
}
