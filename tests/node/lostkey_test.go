package node

import (
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// After the loss of the key, the manual's repair lets Caddy order certificates and store secrets again.
func TestRepairAfterLostKey(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	lostKey := "encryption_key " + strings.Repeat("a1", 32)
	cluster := startTwoIssuers(t, "storage dgate\ndgate {\n"+lostKey+"\n}")
	h := cluster.all[0]
	g := &fixture.Gateway{Caddy: h.Caddy, T: t}
	lostRoot := rootCertificate(t, h.Caddy)
	awaitCertificate(t, h.Caddy, "internal.test", lostRoot)
	lostLeaf := cluster.checkSameCertificate("shop.test")
	g.Put("secret", "old", fields{"data": "a value"})
	g.Put("collection", "kept", fields{})
	mustRunLine(t, h.Caddy, "dgate-cli backup -o lost.backup")

	mustSucceed(t, h.Stop())
	anotherKey := "encryption_key " + strings.Repeat("b2", 32)
	withoutStorage := probedCaddyfile("", anotherKey)
	mustSucceed(t, errors.Join(h.Write(withoutStorage), h.Start()))

	const flag = "--drop-unreadable"
	g.ExpectCLIError(flag, "restore", filepath.Join(h.Dir, "lost.backup"), "--yes")
	g.ExpectCLIError(flag, "secret", "create", "new", "data=value")
	g.WantText("the status", g.CLI("status"), flag)

	withStorage := fmt.Sprintf(twoIssuers, "storage dgate\ndgate {\n"+anotherKey+"\n}")
	mustSucceed(t, h.Write(withStorage))
	if err := h.Restart(); err == nil || !strings.Contains(err.Error(), flag) {
		t.Fatalf("start with an unreadable CA: %v; want an error that names %s", err, flag)
	}

	mustSucceed(t, errors.Join(h.Write(withoutStorage), h.Start()))
	commands := manualCommands(t, "backups.md", "If the encryption key is lost")
	backup, restore := commands[0], commands[1]
	mustRunLine(t, h.Caddy, backup)

	preview, err := runLine(t, h.Caddy, restore)
	if err == nil {
		t.Errorf("%s succeeded, want it to need confirmation", restore)
	}
	g.WantText("the preview", preview, "would drop secret default/old", "local/root.crt", "shop.test.key", "--yes")
	mustRunLine(t, h.Caddy, "dgate-cli secret get old")

	g.WantText("the restore", mustRunLine(t, h.Caddy, restore+" --yes"), "dropped secret default/old")
	g.ExpectCLIError("not found", "secret", "get", "old")
	mustRunLine(t, h.Caddy, "dgate-cli collection get kept")
	mustRunLine(t, h.Caddy, "dgate-cli secret create new data=value")

	g.RestartWith(withStorage)
	awaitCertificate(t, h.Caddy, "internal.test", rootCertificate(t, h.Caddy))
	g.Eventually(func() error {
		leaf, err := h.handshake("shop.test")
		if err == nil && (leaf.Equal(lostLeaf) || !cluster.acme.Issued(leaf)) {
			err = fmt.Errorf("got the certificate %v of %s, want a new one", leaf.SerialNumber, leaf.Issuer)
		}
		return err
	})
}

// A running Caddy with another key gets a new CA. A guard whose secret is dropped admits nobody.
func TestRestoreDropsUnreadable(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	caddyfile := probedCaddyfile(
		"storage dgate\nskip_install_trust\nauto_https disable_redirects\nhttps_port {$HTTPS_PORT}", "",
	) + "internal.test {\ntls internal\n}\n"

	old := fixture.Start(t, caddyfile)
	lostRoot := rootCertificate(t, old.Caddy)
	awaitCertificate(t, old.Caddy, "internal.test", lostRoot)
	old.Put("secret", "users", fields{"data": "ada:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="})
	old.Route("private", "", `export const requestHandler = (ctx) => ctx.response().send("private")`, fields{
		"paths": []string{"/private"}, "use": []any{fields{"basic-auth": fields{"secret": "users"}}},
	})
	backup := filepath.Join(t.TempDir(), "backup")
	mustRunLine(t, old.Caddy, "dgate-cli backup -o "+backup)

	restore := "dgate-cli restore --drop-unreadable --yes " + backup
	old.WantText("the restore with the key", mustRunLine(t, old.Caddy, restore), "nothing in the backup is unreadable")

	g := fixture.Start(t, caddyfile)
	g.ExpectCLIError("cannot decrypt secret default/users", "restore", backup, "--yes")
	g.ExpectCLIError("not found", "secret", "get", "users")
	g.WantText("the restore without it", mustRunLine(t, g.Caddy, restore), "dropped secret default/users")

	answer := g.Do(harness.Request{URL: g.Site + "/private"})
	if answer.Status < http.StatusBadRequest {
		t.Errorf("a route whose secret is dropped responds with %v, want a rejection", answer)
	}
	g.AwaitStatus(g.Site+"/dgate/readyz", http.StatusOK)

	mustSucceed(t, g.AwaitLog("the restore has replaced a CA"))
	root := rootCertificate(t, g.Caddy)
	if root.Equal(lostRoot) {
		t.Error("the CA is that of the backup, want a new one")
	}
	awaitCertificate(t, g.Caddy, "internal.test", root)
}
