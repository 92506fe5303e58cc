package node

import (
	"crypto/ecdsa"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestKeysAreP256ByDefault(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, internalCACaddyfile()+`
site.localhost {
}
chosen.test {
	tls internal {
		key_type p384
	}
}
`)
	root := rootCertificate(t, c)

	curves := map[string]string{"internal.test": "P-256", "site.localhost": "P-256", "chosen.test": "P-384"}
	for name, want := range curves {
		key := awaitCertificate(t, c, name, root).PublicKey.(*ecdsa.PublicKey)
		if got := key.Params().Name; got != want {
			t.Errorf("the key of %s is %s, want %s", name, got, want)
		}
	}
}
