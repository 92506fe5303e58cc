package node

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// startWithQuota starts a node with a data directory, whose route /api has a monthly quota. It returns that directory.
func startWithQuota(t *testing.T) (*fixture.Gateway, string) {
	g := fixture.Start(t, harness.Replace(fixture.Caddyfile, "storage memory", "data_dir store"))
	g.Put("consumer", "ada", fields{})
	g.Put("key", "ada", fields{"consumer": "ada", "value": fixture.AdaKey})
	g.Put("route", "api", fields{"paths": []string{"/api"}, "use": []fields{
		{"key-auth": fields{}},
		{"rate-limit": fields{"name": "api", "limit": 3, "window": "month"}},
		{"caddy": "respond ok"},
	}})
	return g, filepath.Join(g.Dir, "store")
}

// A single node does not start while it cannot open a file with counts, and has them all afterwards.
func TestUnreadableCountsStopTheStart(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"rate-limits", "rate-limits.totals"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g, dir := startWithQuota(t)
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}

			g.Expect("200 GET /api key\n200 GET /api key")
			must(g.Stop())

			// Permissions would not stop root, but a link to itself does.
			file := filepath.Join(dir, name)
			must(os.Rename(file, file+".real"))
			must(os.Symlink(name, file))
			if err := g.Start(); err == nil {
				t.Fatal("the node has started")
			}

			g.WantText("the log", g.Log(), "read the counts of quotas and usage: open "+file+":")

			must(os.Rename(file+".real", file))
			must(g.Start())
			g.Expect("200 GET /api key\n429 GET /api key")
			g.WantText("the report", g.CLI("usage", "-o", "csv"), ",requests,3,3,")
		})
	}
}

func TestMetricOfUnsavedUsage(t *testing.T) {
	t.Parallel()
	g, dir := startWithQuota(t)
	expect := func(value string) {
		t.Helper()
		g.Expect("200 GET /api key")
		g.CLI("consumer", "usage", "ada", "--reset") // that saves the counts without waiting for the next minute
		g.Eventually(func() error {
			got, err := harness.Get(g.Admin + "/metrics")
			if err == nil && !strings.Contains(got.Body, "\ndgate_usage_save_ok "+value) {
				err = fmt.Errorf("dgate_usage_save_ok is not %s", value)
			}
			return err
		})
	}

	obstacle := filepath.Join(dir, "rate-limits.totals.new")
	if err := os.MkdirAll(filepath.Join(obstacle, "content"), 0o700); err != nil {
		t.Fatal(err)
	}

	expect("0")

	if err := os.RemoveAll(obstacle); err != nil {
		t.Fatal(err)
	}
	expect("1")
}

// If the data directory is deleted, the process has the only copy, and status advises a backup.
func TestBackupWithoutDataDirectory(t *testing.T) {
	t.Parallel()
	g, dir := startWithQuota(t)

	// RemoveAll fails if the node creates a file meanwhile, so take the directory away first.
	removed := dir + ".removed"
	if err := os.Rename(dir, removed); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(removed); err != nil {
		t.Fatal(err)
	}

	backup := filepath.Join(t.TempDir(), "backup")
	g.CLI("backup", "-o", backup)

	restored := fixture.Start(t, harness.Replace(fixture.Caddyfile, "storage memory", "data_dir store"))
	restored.CLI("restore", backup, "--yes")
	restored.Expect("200 GET /api key")
}
