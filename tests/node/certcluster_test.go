package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// TestClusterHasOneAuthority starts three nodes at once, each of which would make a certificate
// authority of its own, and takes away one after the other.
func TestClusterHasOneAuthority(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	nodes := fixture.FormCluster(t, fixture.CertificateNode)
	root := rootCertificate(t, nodes[0])
	leaf := awaitCertificate(t, nodes[0], "internal.test", root)

	for i, c := range nodes[1:] {
		if other := rootCertificate(t, c); !other.Equal(root) {
			t.Errorf("node %d has another authority", i+1)
		}
		if other := awaitCertificate(t, c, "internal.test", root); !other.Equal(leaf) {
			t.Errorf("node %d has another certificate", i+1)
		}
	}

	for _, c := range nodes[1:] {
		if err := c.Kill(); err != nil {
			t.Fatal(err)
		}
	}

	// One node alone has no quorum: it goes on, also when it is started again.
	if err := nodes[0].Restart(); err != nil {
		t.Fatal(err)
	}
	if again := awaitCertificate(t, nodes[0], "internal.test", root); !again.Equal(leaf) {
		t.Error("without the others there is another certificate")
	}

	runCommandsBeside(t, nodes[0], root, "validate", "export")
	for i, c := range nodes[1:] {
		if err := c.Start(); err != nil {
			t.Fatal(err)
		}
		if other := rootCertificate(t, c); !other.Equal(root) {
			t.Errorf("node %d has another authority", i+1)
		}
	}

	runCommandsBeside(t, nodes[1], root, "validate", "export", "import")
	if err := harness.Await(func() error {
		got, err := harness.Get(nodes[2].Admin + "/dgate/cluster/status")
		if err == nil && !strings.Contains(got.Body, `"leader"`) {
			err = fmt.Errorf("%s", got.Body)
		}
		return err
	}); err != nil {
		t.Error(err)
	}
}
