package node

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func TestMemberWithoutJoinIsReported(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	first := fixture.Start(t, probedCaddyfile("", probedCluster("")))
	awaitBody(first, "cluster/status", http.StatusOK, `"selfCheck":[]`)
	second := fixture.Start(t, probedCaddyfile("", probedCluster("role edge\njoin "+first.Raft)))
	awaitBody(first, "cluster/status", http.StatusOK, `"check":"join"`)
	awaitBody(second, "cluster/status", http.StatusOK, first.Raft+"): its cluster block has no join")
	first.CLI("cluster", "ready") // a rolling upgrade goes on
	err := errors.Join(first.Write(probedCaddyfile("", probedCluster("join "+second.Raft))), first.Reload())
	if err != nil {
		t.Fatal(err)
	}

	if status := first.CLI("status"); strings.Contains(status, "has no join") {
		t.Errorf("with join: %s", status)
	}
}

func TestLostKeyFileFailsReadyz(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	key := filepath.Join(dir, "encryption.key")
	g := fixture.Start(t, probedCaddyfile("", "data_dir "+dir))
	g.Put("secret", "s", fields{"data": "a value"})
	if err := errors.Join(os.Rename(key, key+".away"), g.Restart()); err != nil {
		t.Fatal(err)
	}

	awaitBody(g, "readyz", http.StatusServiceUnavailable, "encryption.key")
	awaitBody(g, "cluster/status", http.StatusOK, key+" does not exist")
	g.ExpectStatus(g.Site+"/dgate/readyz/traffic", http.StatusOK) // routes without secrets work
	if err := os.Rename(key+".away", key); err != nil {
		t.Fatal(err)
	}

	awaitBody(g, "readyz", http.StatusOK, `"ok"`)
}

func TestValidateAfterFlagsCreatesNoStore(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, probedCaddyfile("", ""))
	dir, config := filepath.Join(t.TempDir(), "data"), filepath.Join(t.TempDir(), "Caddyfile")
	text := "{\nstorage dgate {\ndata_dir " + dir + "\n}\ndgate {\ndata_dir " + dir + "\n}\n}\nlocalhost {\ndgate\n}\n"
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := g.Command(t.Context(), "caddy", "--config", config, "validate").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the data directory exists: %v", err)
	}
}
