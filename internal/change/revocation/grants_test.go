package revocation_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// This file makes resources from small numbers, and reads back what they allow. It is the judge of the tests, so it
// shares no code with the package.

func consumer(name string, suspended bool) *resource.Consumer {
	return &resource.Consumer{Name: name, Namespace: "default", Suspended: suspended}
}

func apiKey(name string, value int) *resource.APIKey {
	return &resource.APIKey{Name: name, Namespace: "default", Consumer: "ada", Hash: fmt.Sprintf("%064d", value+1)}
}

func expired(key *resource.APIKey) *resource.APIKey {
	key.ExpiresAt.Time = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	return key
}

func token(name string, value int, role string) *resource.Token {
	return &resource.Token{Name: name, Role: role, Namespaces: []string{"*"}, Hash: fmt.Sprintf("%064d", value+1)}
}

func secret(name, data string) *resource.Secret {
	return &resource.Secret{Name: name, Namespace: "default", Data: data}
}

func passwordLine(user string, version int) string {
	return fmt.Sprintf("%s:$apr1$salt%d$rEbypOX4rS/OpX/er3VBd/\n", user, version)
}

// certificateCount is how many client certificates an authority has issued.
const certificateCount = 3

// authority is a CA. Its n-th list revokes the first n certificates, so lists[0] is empty.
type authority struct {
	pem   string
	lists []string
}

func newAuthority(t *testing.T) *authority {
	t.Helper()
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}

	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)
	ca := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "partners"}, SubjectKeyId: []byte{1},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, ca, ca, key.Public(), key)
	must(err)

	a := &authority{pem: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), lists: []string{""}}
	list := &x509.RevocationList{ThisUpdate: ca.NotBefore, NextUpdate: ca.NotAfter}
	for n := range int64(certificateCount) {
		entry := x509.RevocationListEntry{SerialNumber: big.NewInt(n + 10), RevocationTime: ca.NotBefore}
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, entry)
		list.Number = big.NewInt(n)
		der, err := x509.CreateRevocationList(rand.Reader, list, ca, key)
		must(err)
		a.lists = append(a.lists, string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der})))
	}
	return a
}

func (a *authority) domain(name string, list int) *resource.Domain {
	domain := resource.MustKind("domain").New().(*resource.Domain)
	domain.Name = name
	domain.Namespace = "default"
	domain.Patterns = []string{name + ".test"}
	domain.ClientCA = a.pem
	domain.ClientCRL = a.lists[list]
	return domain
}

// allowedBy describes each thing that some resources allow. a may be nil if there are no domains.
func allowedBy(objects []resource.Object, a *authority) (allowed []string) {
	for _, obj := range objects {
		switch o := obj.(type) {
		case *resource.APIKey:
			if o.ExpiresAt.IsZero() {
				allowed = append(allowed, "key "+strings.TrimLeft(o.Hash, "0"))
			}
		case *resource.Token:
			allowed = append(allowed, "token "+strings.TrimLeft(o.Hash, "0")+" reads")
			if o.Role == resource.RoleAdmin {
				allowed = append(allowed, "token "+strings.TrimLeft(o.Hash, "0")+" writes")
			}
		case *resource.Secret:
			for line := range strings.Lines(o.Data) {
				if !strings.HasPrefix(line, "#") {
					allowed = append(allowed, "secret "+o.Name+" "+strings.TrimSpace(line))
				}
			}
		case *resource.Consumer:
			if !o.Suspended {
				allowed = append(allowed, "consumer "+o.Name)
			}
		case *resource.Domain:
			allowed = append(allowed, a.admittedBy(o)...)
		}
	}
	slices.Sort(allowed)
	return slices.Compact(allowed)
}

func (a *authority) admittedBy(domain *resource.Domain) (certificates []string) {
	newest := 0
	for n, list := range a.lists {
		if strings.Contains(domain.ClientCRL, list) {
			newest = n
		}
	}
	for n := newest; n < certificateCount; n++ {
		certificates = append(certificates, fmt.Sprint("certificate ", n))
	}
	return certificates
}

// stored returns the resources that can allow something.
func (s *site) stored() (objects []resource.Object) {
	for _, kind := range []string{"key", "token", "secret", "consumer", "domain"} {
		objects = append(objects, s.list(kind)...)
	}
	return objects
}

// wantAllowed checks all that the store allows, apart from the consumer ada.
func (s *site) wantAllowed(when string, want ...string) {
	s.Helper()
	got := slices.DeleteFunc(allowedBy(s.stored(), nil), func(thing string) bool { return thing == "consumer ada" })
	if !slices.Equal(got, want) {
		s.Errorf("%s: the store allows %q, want %q", when, got, want)
	}
}
