package clientcert

import (
	"crypto/x509"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// admit verifies a chain for the only domain of a namespace.
func admit(d *resource.Domain, chain []*x509.Certificate) (*Client, error) {
	v := NewVerifier(d)
	return v.Admit(chain, NewRevocations(v))
}

func chainOf(holders ...*holder) (chain []*x509.Certificate) {
	for _, h := range holders {
		chain = append(chain, h.cert)
	}
	return chain
}

func TestReachOfLists(t *testing.T) {
	ca, rekeyed, unrelated := newRoot(t, "ca"), newRoot(t, "ca"), newRoot(t, "unrelated")
	middle, rekeyedMiddle := ca.issue("middle", 2), ca.issue("middle", 3)
	list := ca.listOn(2, nil, 7)
	bothKeys := ca.pem() + rekeyed.pem()
	ofCA, ofRekeyed := chainOf(ca.issue("a", 7)), chainOf(rekeyed.issue("a", 7))

	for name, tt := range map[string]struct {
		cas, lists, otherCAs, otherLists string
		chain                            []*x509.Certificate
		isRevoked                        bool
	}{
		"another key":         {cas: bothKeys, lists: list, chain: ofRekeyed, isRevoked: true},
		"another serial":      {cas: bothKeys, lists: list, chain: chainOf(rekeyed.issue("a", 8))},
		"its list is older":   {cas: bothKeys, lists: list + rekeyed.listOn(1, nil), chain: ofRekeyed, isRevoked: true},
		"its list is current": {cas: bothKeys, lists: list + rekeyed.listOn(2, nil), chain: ofRekeyed},
		"its list is partial": {
			cas: bothKeys, lists: list + rekeyed.listOn(3, partition('a')), chain: ofRekeyed, isRevoked: true,
		},
		"another name": {cas: ca.pem() + unrelated.pem(), lists: list, chain: chainOf(unrelated.issue("a", 7))},
		"another key of an intermediate": {
			cas: ca.pem() + middle.pem(), lists: middle.listOn(1, nil, 7),
			chain: chainOf(rekeyedMiddle.issue("a", 7), rekeyedMiddle), isRevoked: true,
		},

		"another domain": {cas: ca.pem(), otherCAs: ca.pem(), otherLists: list, chain: ofCA, isRevoked: true},
		"another domain's list is newer": {
			cas: ca.pem(), lists: ca.listOn(1, nil), otherCAs: ca.pem(), otherLists: list, chain: ofCA, isRevoked: true,
		},
		"another domain has a namesake": {cas: rekeyed.pem(), otherCAs: ca.pem(), otherLists: list, chain: ofRekeyed},
		"another domain has both keys": {
			cas: rekeyed.pem(), otherCAs: bothKeys, otherLists: list, chain: ofRekeyed, isRevoked: true,
		},
		"another domain has the intermediate": {
			cas: ca.pem(), otherCAs: middle.pem(), otherLists: middle.listOn(1, nil, 7),
			chain: chainOf(middle.issue("a", 7), middle), isRevoked: true,
		},
		"another domain revokes the intermediate": {
			cas: middle.pem(), otherCAs: ca.pem(), otherLists: ca.listOn(1, nil, 2),
			chain: chainOf(middle.issue("a", 7)), isRevoked: true,
		},
		"another domain is damaged": {cas: ca.pem(), otherCAs: ca.pem(), otherLists: "damaged", chain: ofCA},
	} {
		v := NewVerifier(&resource.Domain{ClientCA: tt.cas, ClientCRL: tt.lists})
		all := []*Verifier{v}
		if tt.otherCAs != "" {
			all = append(all, NewVerifier(&resource.Domain{ClientCA: tt.otherCAs, ClientCRL: tt.otherLists}))
		}

		_, err := v.Admit(tt.chain, NewRevocations(all...))
		if errors.Is(err, errRevoked) != tt.isRevoked || (err != nil) != tt.isRevoked {
			t.Errorf("%s: got the error %v, want a revocation: %t", name, err, tt.isRevoked)
		}
	}
}

func TestListOfAnotherDomainReachesOpenConnection(t *testing.T) {
	ca := newRoot(t, "ca")
	chain := chainOf(ca.issue("a", 7))
	v := NewVerifier(&resource.Domain{Name: "a", Namespace: "n", ClientCA: ca.pem()})
	if _, err := v.Admit(chain, NewRevocations(v)); err != nil {
		t.Fatalf("before the revocation: got %v, want no error", err)
	}

	other := NewVerifier(&resource.Domain{Name: "b", Namespace: "n", ClientCA: ca.pem(), ClientCRL: ca.list(1, 1, 7)})
	const want = "is revoked by a list of domain n/b"
	if _, err := v.Admit(chain, NewRevocations(v, other)); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("after the revocation: got %v, want %q", err, want)
	}
}

func TestRevokedCAsAreMarked(t *testing.T) {
	ca := newRoot(t, "ca")
	v := NewVerifier(&resource.Domain{ClientCA: ca.pem() + ca.issue("middle", 2).pem(), ClientCRL: ca.list(1, 1, 2)})
	if got := NewRevocations(v).MarkRevoked(v.CAs()); got[0].Revoked || !got[1].Revoked {
		t.Errorf("got %+v, want only the intermediate revoked", got)
	}
}

func TestRecheckIgnoresOnlyExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := newRoot(t, "ca")
		chain := chainOf(ca.issue("a", 7))
		admitted := time.Now()
		time.Sleep(2 * time.Hour)

		for name, tt := range map[string]struct {
			cas, lists string
			isValid    bool
		}{
			"expired":    {cas: ca.pem(), isValid: true},
			"revoked":    {cas: ca.pem(), lists: ca.list(1, 1, 7)},
			"another CA": {cas: newRoot(t, "other").pem()},
		} {
			v := NewVerifier(&resource.Domain{ClientCA: tt.cas, ClientCRL: tt.lists})
			if err := v.Recheck(chain, NewRevocations(v), admitted); (err == nil) != tt.isValid {
				t.Errorf("%s: got the error %v, want none: %t", name, err, tt.isValid)
			}
		}
	})
}
