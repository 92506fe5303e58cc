package node

import (
	"archive/tar"
	"bytes"
	"crypto/rand"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/tests/acme"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// twoIssuers has a site with a certificate from the ACME server, and one with a certificate from the internal CA. The
// argument is further global options.
const twoIssuers = `{
	admin {$ADMIN_ADDR}
	default_bind 127.0.0.1
	http_port {$HTTP_PORT}
	https_port {$HTTPS_PORT}
	skip_install_trust
	grace_period 2s
	email ops@example.test
	%s
}

shop.test {
	tls {
		issuer acme {
			dir {$ACME_URL}
			trusted_roots {$ACME_ROOT}
		}
	}
	respond ok
}

internal.test {
	tls internal
	respond ok
}
`

// startTwoIssuers starts an ACME server, and a Caddy with [twoIssuers].
func startTwoIssuers(t *testing.T, options string) *nodes {
	t.Helper()
	c := harness.New(t, fmt.Sprintf(twoIssuers, options))
	httpPort, _ := strconv.Atoi(c.Env()["HTTP_PORT"])
	tlsPort, _ := strconv.Atoi(c.Env()["HTTPS_PORT"])
	server := acme.Start(t, acme.Options{HTTPPort: httpPort, TLSPort: tlsPort})
	c.Setenv("ACME_URL", server.URL)
	c.Setenv("ACME_ROOT", server.RootFile)

	mustSucceed(t, c.Start())
	return &nodes{t: t, all: []*https{{c, t}}, acme: server}
}

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// runLine runs a command line without quotes, and returns its output.
func runLine(t *testing.T, c *harness.Caddy, line string) (string, error) {
	t.Helper()
	words := strings.Fields(line)
	out, err := c.Command(t.Context(), words[0], words[1:]...).CombinedOutput()
	return string(out), err
}

// mustRunLine is like runLine, for a command that must succeed.
func mustRunLine(t *testing.T, c *harness.Caddy, line string) string {
	t.Helper()
	out, err := runLine(t, c, line)
	if err != nil {
		t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return out
}

// manualCommands returns the lines of the first sh block below a heading of the manual.
func manualCommands(t *testing.T, page, heading string) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../docs", page))
	mustSucceed(t, err)

	_, section, _ := strings.Cut(string(text), "# "+heading+"\n")
	_, block, found := strings.Cut(section, "```sh\n")
	if !found {
		t.Fatalf("%s has no commands under %q", page, heading)
	}
	block, _, _ = strings.Cut(block, "\n```")
	return strings.Split(strings.ReplaceAll(block, "\\\n", ""), "\n")
}

// The manual's commands keep the certificates and the internal CA, with the default directories.
func TestMoveCertificatesIn(t *testing.T) {
	mark.Racing(t)
	mark.Thorough(t)
	t.Parallel()
	withKey := "dgate {\nencryption_key " + strings.Repeat("a1", 32) + "\n}"
	tests := map[string]struct{ before, dgate string }{
		"DGate has never run":     {before: "", dgate: "dgate"},
		"DGate has run":           {before: "dgate", dgate: "dgate"},
		"DGate has run, with key": {before: withKey, dgate: withKey},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := startTwoIssuers(t, tt.before)
			h := cluster.all[0]
			root := rootCertificate(t, h.Caddy)
			internal := awaitCertificate(t, h.Caddy, "internal.test", root)
			issued := cluster.checkSameCertificate("shop.test")
			if tt.before != "" {
				fillStore(h)
			}

			followMoveCommands(t, h.Caddy, tt.dgate)

			// Only the store can have the certificates now.
			mustSucceed(t, h.Stop())
			for _, dir := range []string{"acme", "certificates", "pki"} {
				mustSucceed(t, os.RemoveAll(filepath.Join(h.Env()["XDG_DATA_HOME"], "caddy", dir)))
			}
			mustSucceed(t, h.Start())

			if got := awaitCertificate(t, h.Caddy, "internal.test", root); !got.Equal(internal) {
				t.Errorf("internal.test has the serial %v, want %v", got.SerialNumber, internal.SerialNumber)
			}
			if got := cluster.checkSameCertificate("shop.test"); !got.Equal(issued) { // and only one order
				t.Errorf("shop.test has the serial %v, want %v", got.SerialNumber, issued.SerialNumber)
			}
			for name := range runCommandsBeside(t, h.Caddy, root, "export") {
				if strings.HasPrefix(name, "dgate/") {
					t.Errorf("the storage has %s, want none of DGate's own files", name)
				}
			}
		})
	}
}

// fillStore stores a secret, and makes the databases larger than a file of the certificate storage may be.
func fillStore(h *https) {
	h.put("secret/default/token", `{"data": "a value"}`)
	h.put("collection/default/pages", `{}`)
	for i := range 20 {
		h.put(fmt.Sprint("document/default/pages/", i), `{"text": "`+strings.Repeat(rand.Text(), 4000)+`"}`)
	}
}

// followMoveCommands does what the manual says about moving certificates. dgate is the global option of that name.
func followMoveCommands(t *testing.T, c *harness.Caddy, dgate string) {
	t.Helper()
	current := c.Caddyfile
	old := current + ".old"
	mustSucceed(t, os.WriteFile(old, fmt.Appendf(nil, twoIssuers, dgate), 0o600))
	mustSucceed(t, c.Write(fmt.Sprintf(twoIssuers, "storage dgate\n"+dgate)))

	for _, line := range manualCommands(t, "https.md", "Move existing certificates") {
		switch line { // the harness has to know about the process
		case "caddy stop":
			mustSucceed(t, c.Stop())
		case "caddy start --config Caddyfile.old":
			c.Caddyfile = old
			mustSucceed(t, c.Start())
			c.Caddyfile = current
		case "caddy reload --config Caddyfile":
			mustSucceed(t, c.Reload())
		default:
			mustRunLine(t, c, line)
		}
	}
}

// writeArchive writes a tar file into Caddy's directory. If it is not complete, it ends as that of a failed export.
func writeArchive(t *testing.T, c *harness.Caddy, file string, names []string, complete bool) {
	t.Helper()
	var data bytes.Buffer
	w := tar.NewWriter(&data)
	for _, name := range names {
		mustSucceed(t, w.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(name))}))
		_, err := w.Write([]byte(name))
		mustSucceed(t, err)
	}
	if complete {
		mustSucceed(t, w.Close())
	}
	mustSucceed(t, os.WriteFile(filepath.Join(c.Dir, file), data.Bytes(), 0o600))
}

// An import that comes at the wrong time names the steps, and one that works takes only Caddy's files.
func TestStorageImport(t *testing.T) {
	t.Parallel()
	c := harness.New(t, probedCaddyfile("storage dgate", "encryption_key "+strings.Repeat("a1", 32)))
	caddys := []string{"acme/ca/users/a/a.key", "certificates/ca/dgate/dgate.key"}
	own := []string{"dgate/encryption.key", "other/dir/encryption.key", "other/dir/raft.db"}
	writeArchive(t, c, "whole.tar", slices.Concat(caddys, own), true)
	writeArchive(t, c, "cut.tar", []string{"certificates/ca/cut/cut.crt"}, false)

	expectSteps := func(file, problem string) {
		t.Helper()
		const steps = "start Caddy with the global option `dgate`, but without `storage dgate`"
		out, err := runLine(t, c, "caddy storage import --config Caddyfile --input "+file)
		if err == nil || !strings.Contains(out, problem) || !strings.Contains(out, steps) {
			t.Errorf("import of %s = %v, %s; want an error with %q and %q", file, err, out, problem, steps)
		}
	}
	expectSteps("whole.tar", "there is no store")

	mustSucceed(t, c.Start())
	expectSteps("cut.tar", "cut.tar is incomplete")
	mustRunLine(t, c, "caddy storage import -c Caddyfile -i whole.tar")
	mustRunLine(t, c, "caddy storage export -c Caddyfile -o stored.tar")

	stored := untar(t, filepath.Join(c.Dir, "stored.tar"))
	delete(stored, "last_clean.json") // Caddy writes it in the background
	if diff := cmp.Diff(caddys, slices.Sorted(maps.Keys(stored))); diff != "" {
		t.Errorf("the stored files differ (-want +got):\n%s", diff)
	}

	mustSucceed(t, c.Stop())
	expectSteps("whole.tar", "only a running Caddy has the encryption key")
}
