package certstore

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
)

const (
	localCert = "pki/authorities/local/intermediate.crt"
	localKey  = "pki/authorities/local/intermediate.key"
)

type pair struct{ cert, key string }

func newPair(t *testing.T) pair {
	cert, key := resourcetest.Certificate(t)
	return pair{cert: cert, key: key}
}

func wantStoredPair(t *testing.T, s *Storage, when string, want pair) {
	t.Helper()
	if got := (pair{cert: load(t, s, localCert), key: load(t, s, localKey)}); got != want {
		t.Errorf("%s, the store has\n%v\nwant\n%v", when, got, want)
	}
}

func TestIntermediateIsStoredWithItsKey(t *testing.T) {
	t.Parallel()
	s, node := open(t)

	for name, other := range map[string]*Storage{"two nodes": New(node, s.keys), "one node": s} {
		t.Run(name, func(t *testing.T) {
			imported := newPair(t)
			store(t, s, localKey, imported.key)
			store(t, s, localCert, imported.cert)
			wantStoredPair(t, s, "after an import with the key first", imported)

			slow, quick := newPair(t), newPair(t)
			store(t, s, localCert, slow.cert)
			store(t, other, localCert, quick.cert)
			wantStoredPair(t, s, "before either renewal has stored its key", imported)

			store(t, other, localKey, quick.key)
			wantStoredPair(t, s, "after the quick renewal", quick)

			before := node.DB().AppliedIndex()
			store(t, s, localKey, slow.key)
			wantStoredPair(t, s, "after the slow renewal", slow)
			if got := node.DB().AppliedIndex() - before; got != 1 {
				t.Errorf("storing the pair took %d transactions, want 1", got)
			}
		})
	}
}
