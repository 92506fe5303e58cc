package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// awaitBackup waits until the status of the backups passes a check.
func awaitBackup(g *fixture.Gateway, check func(adminext.BackupStatus) bool) adminext.Status {
	g.T.Helper()
	var status struct{ Data adminext.Status }
	if err := harness.Await(func() error {
		body := g.Do(harness.Request{URL: g.Admin + "/dgate/cluster/status"}).Body
		status.Data = adminext.Status{}
		if json.Unmarshal([]byte(body), &status) != nil || status.Data.Backup == nil || !check(*status.Data.Backup) {
			return errors.New(body)
		}
		return nil
	}); err != nil {
		g.T.Fatal(err)
	}

	return status.Data
}

func expectLastBackup(g *fixture.Gateway, unix int64) {
	g.T.Helper()
	want := fmt.Sprintf("\ndgate_backup_last_success_timestamp_seconds %g\n", float64(unix))
	if got := g.Do(harness.Request{URL: g.Admin + "/dgate/metrics"}).Body; !strings.Contains(got, want) {
		g.T.Errorf("the metrics lack %q:\n%s", want, got)
	}
}

// awaitNoBackupDue waits until the scheduler has skipped an untouched store, without raising an alarm.
func awaitNoBackupDue(g *fixture.Gateway) {
	g.T.Helper()
	g.Eventually(func() error {
		got := g.Do(harness.Request{URL: g.Admin + "/dgate/metrics"}).Body
		if !strings.Contains(got, "dgate_backup_interval") || strings.Contains(got, "dgate_backup_last_success") {
			return errors.New(got)
		}
		return nil
	})
	awaitBackup(g, func(s adminext.BackupStatus) bool { return s.File == "" && s.Error == "" })
}

// A node reports failing backups, resumes after a restart, and is restored from a backup after losing its data.
func TestScheduledBackup(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	config := func(backup string) string {
		return probedCaddyfile("", "data_dir store\nencryption_key \"a passphrase for this test\"\nbackup "+backup)
	}

	g := fixture.Start(t, config("Caddyfile/backups")) // which cannot be a directory
	g.Put("collection", "c", fields{})
	status := awaitBackup(g, func(s adminext.BackupStatus) bool { return s.Error != "" })
	if next := strings.Join(status.Next, "\n"); !strings.Contains(next, "backups") ||
		!strings.Contains(next, "not a directory") {
		t.Errorf("status suggests %q", next)
	}

	expectLastBackup(g, 0)

	g.Route(
		"hello", "", `export const requestHandler = (ctx) => ctx.response().send("hello")`,
		fields{"paths": []string{"/hello"}},
	)

	if err := errors.Join(g.Write(config("backups {\ninterval 1d\nkeep 1\n}")), g.Reload()); err != nil {
		t.Fatal(err)
	}
	first := *awaitBackup(g, func(s adminext.BackupStatus) bool { return s.File != "" && s.Error == "" }).Backup
	if err := g.Restart(); err != nil {
		t.Fatal(err)
	}

	awaitBackup(g, func(s adminext.BackupStatus) bool {
		return s.File == first.File && time.Since(s.Time) > time.Second
	})
	expectLastBackup(g, first.Time.Unix())
	g.AwaitEvent("backup", event.Failing)
	g.AwaitEvent("backup", event.Recovered)

	if err := errors.Join(g.Stop(), os.RemoveAll(filepath.Join(g.Dir, "store")), g.Start()); err != nil {
		t.Fatal(err)
	}
	awaitNoBackupDue(g)
	g.ExpectStatus(g.Site+"/hello", http.StatusNotFound)
	if out, err := g.Command(t.Context(), "dgate-cli", "restore", first.File, "--yes").CombinedOutput(); err != nil {
		t.Fatalf("restore: %v: %s", err, out)
	}

	g.AwaitStatus(g.Site+"/hello", http.StatusOK)
	awaitBackup(g, func(s adminext.BackupStatus) bool { return s.File != "" && s.File != first.File })
}
