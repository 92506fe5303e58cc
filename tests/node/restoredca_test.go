package node

import (
	"archive/tar"
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// internalCACaddyfile serves internal.test with a CA in the store. Its nodes can read each other's backups.
func internalCACaddyfile() string {
	return probedCaddyfile(
		"storage dgate\nskip_install_trust\nauto_https disable_redirects\nhttps_port {$HTTPS_PORT}",
		"encryption_key "+strings.Repeat("a1", 32),
	) + "internal.test {\ntls internal\n}\n"
}

// A certificate that Caddy is issuing during a restore ends up in the restored storage, although the replaced CA has
// signed it. Here the backup contains such certificates, which has the same result without depending on timing.
func TestRestoreRenewsCertificatesOfReplacedCA(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	caddyfile := internalCACaddyfile() + "demand.test {\ntls internal {\non_demand\n}\n}\n"
	names := []string{"internal.test", "demand.test"}

	source, target := harness.Start(t, caddyfile), harness.Start(t, caddyfile)
	restoredRoot, replacedRoot := rootCertificate(t, source), rootCertificate(t, target)
	for _, name := range names {
		awaitCertificate(t, source, name, restoredRoot)
		awaitCertificate(t, target, name, replacedRoot)
	}

	copySiteFiles(t, target, source, ".crt", ".key")
	backup := filepath.Join(t.TempDir(), "backup")
	mustRunLine(t, source, "dgate-cli backup -o "+backup)
	mustRunLine(t, target, "dgate-cli restore --yes "+backup)
	for _, name := range names {
		awaitCertificate(t, target, name, restoredRoot)
	}

	// The storage must have the new ones too.
	mustSucceed(t, target.Restart())
	for _, name := range names {
		awaitCertificate(t, target, name, restoredRoot)
	}
}

// Caddy writes a key and then its certificate. A restore between the two leaves that certificate beside the backup's
// key. Here the backup contains such a pair.
func TestRestoreReplacesCertificateWithWrongKey(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	source, target := harness.Start(t, internalCACaddyfile()), harness.Start(t, internalCACaddyfile())
	restoredRoot := rootCertificate(t, source)
	awaitCertificate(t, source, "internal.test", restoredRoot)
	awaitCertificate(t, target, "internal.test", rootCertificate(t, target))

	copySiteFiles(t, target, source, ".crt")
	backup := filepath.Join(t.TempDir(), "backup")
	mustRunLine(t, source, "dgate-cli backup -o "+backup)
	mustRunLine(t, target, "dgate-cli restore --yes "+backup)
	awaitCertificate(t, target, "internal.test", restoredRoot)
}

// If the replaced CA comes back without a restore, its new certificates are not renewed again and again.
func TestReplacedCAComesBack(t *testing.T) {
	mark.Thorough(t)
	mark.Racing(t)
	t.Parallel()
	source, target := harness.Start(t, internalCACaddyfile()), harness.Start(t, internalCACaddyfile())
	restoredRoot, replacedRoot := rootCertificate(t, source), rootCertificate(t, target)
	awaitCertificate(t, source, "internal.test", restoredRoot)
	awaitCertificate(t, target, "internal.test", replacedRoot)
	mustRunLine(t, target, "caddy storage export -c Caddyfile -o storage.tar")

	backup := filepath.Join(t.TempDir(), "backup")
	mustRunLine(t, source, "dgate-cli backup -o "+backup)
	mustRunLine(t, target, "dgate-cli restore --yes "+backup)
	awaitCertificate(t, target, "internal.test", restoredRoot)

	mustRunLine(t, target, "caddy storage import -c Caddyfile -i storage.tar")
	mustSucceed(t, target.Write(internalCACaddyfile()+"new.test {\ntls internal\n}\n"))
	mustSucceed(t, target.Reload())

	serials := map[string]bool{}
	for range 100 {
		leaf := awaitCertificate(t, target, "new.test", replacedRoot)
		serials[leaf.SerialNumber.String()] = true
	}
	if len(serials) > 2 {
		t.Errorf("new.test had %d certificates, want at most one renewal", len(serials))
	}
}

// copySiteFiles copies the files of sites that have one of the extensions from one Caddy's storage to another's.
func copySiteFiles(t *testing.T, from, to *harness.Caddy, extensions ...string) {
	t.Helper()
	mustRunLine(t, from, "caddy storage export -c Caddyfile -o storage.tar")

	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for name, content := range untar(t, filepath.Join(from.Dir, "storage.tar")) {
		if !strings.HasPrefix(name, "certificates/") || !slices.Contains(extensions, filepath.Ext(name)) {
			continue
		}
		mustSucceed(t, w.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(content))}))
		_, err := w.Write([]byte(content))
		mustSucceed(t, err)
	}
	mustSucceed(t, w.Close())

	mustSucceed(t, os.WriteFile(filepath.Join(to.Dir, "certificates.tar"), archive.Bytes(), 0o600))
	mustRunLine(t, to, "caddy storage import -c Caddyfile -i certificates.tar")
}
