package clientcert

import (
	"crypto/x509"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
)

// newChain returns a leaf with its intermediate, which are valid for an hour, and their root in PEM.
func newChain(tb testing.TB) (chain []*x509.Certificate, root string) {
	pems, _ := resourcetest.Chain(tb, "client.test")
	chain, err := (&resource.Domain{Cert: pems[0] + pems[1]}).Chain()
	if err != nil {
		tb.Fatal(err)
	}
	return chain, pems[2]
}

func TestCertificateExpiresOnAnOpenConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		chain, root := newChain(t)
		verifier := NewVerifier(&resource.Domain{ClientCA: root})
		if client, err := verifier.Admit(chain, nil); client == nil {
			t.Fatalf("a valid chain: got %v, want a client", err)
		}

		time.Sleep(time.Hour + time.Second)
		if client, err := verifier.Admit(chain, nil); err == nil {
			t.Errorf("the same chain after its expiry: got %+v, want an error", client)
		}
	})
}

func TestUnreadableCAAdmitsNobody(t *testing.T) {
	chain, _ := newChain(t)
	if client, err := NewVerifier(&resource.Domain{ClientCA: "damaged"}).Admit(chain, nil); err == nil {
		t.Errorf("got %+v, want an error", client)
	}
}

func BenchmarkVerifiedConnection(b *testing.B) {
	chain, root := newChain(b)
	verifier := NewVerifier(&resource.Domain{ClientCA: root})
	for b.Loop() {
		client, err := verifier.Admit(chain, nil)
		if err != nil {
			b.Fatal(err)
		}
		NewContext(b.Context(), client)
	}
}
