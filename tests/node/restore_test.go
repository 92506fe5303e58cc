package node

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// The only voter is lost, and its backup is restored on new nodes. These serve the backup's CA without a restart, and
// an edge of the lost cluster follows them.
func TestRestoreOnNewMachines(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	config := func(cluster, sites string) string {
		return probedCaddyfile(
			"storage dgate\nskip_install_trust\nauto_https disable_redirects\nhttps_port {$HTTPS_PORT}",
			"data_dir store\nbackup backups\n"+probedCluster(cluster),
		) + sites + " {\ntls internal\n}\nhttps://*.demand.test {\ntls internal {\non_demand\n}\n}\n"
	}

	const hello = `export const requestHandler = (ctx) => ctx.response().send("hello")`
	voter := fixture.Start(t, config("", "old.test"))
	root := rootCertificate(t, voter.Caddy)
	leaf := awaitCertificate(t, voter.Caddy, "old.test", root)
	for i := range 100 { // the new cluster's log will be shorter than the edge's
		voter.Put("collection", fmt.Sprint("c", i), fields{})
	}

	voter.Route("before", "", hello, fields{"paths": []string{"/before"}})
	edge := fixture.Start(t, config("role edge\njoin "+voter.Raft, "old.test"))
	edge.AwaitStatus(edge.Site+"/before", http.StatusOK)
	file := filepath.Join(t.TempDir(), "backup")
	voter.CLI("backup", "-o", file)

	err := errors.Join(
		voter.Kill(), os.RemoveAll(filepath.Join(voter.Dir, "store")), voter.Write(config("", "old.test, new.test")),
		voter.Start(),
	)
	if err != nil {
		t.Fatal(err)
	}

	fresh := []*fixture.Gateway{voter, fixture.Start(t, config("role edge\njoin "+voter.Raft, "old.test, new.test"))}
	names, interim := []string{"old.test", "new.test", "on.demand.test"}, rootCertificate(t, voter.Caddy)
	for _, g := range fresh {
		for _, name := range names {
			awaitCertificate(t, g.Caddy, name, interim)
		}
		awaitNoBackupDue(g)
	}

	voter.CLI("restore", file, "--yes")
	for _, g := range fresh {
		for _, name := range names {
			if got := awaitCertificate(t, g.Caddy, name, root); name == "old.test" && !got.Equal(leaf) {
				t.Error("the certificate is not that of the backup")
			}
		}
	}

	awaitBody(edge, "cluster/status", http.StatusOK, "rejoined as a new server")
	voter.Route("after", "", hello, fields{"paths": []string{"/after"}})
	edge.AwaitStatus(edge.Site+"/after", http.StatusOK)
	edge.AwaitStatus(edge.Site+"/dgate/readyz", http.StatusOK)
	awaitCertificate(t, edge.Caddy, "old.test", root)
}
