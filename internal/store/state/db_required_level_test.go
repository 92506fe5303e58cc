package state

import (
	"bytes"
	"errors"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// newOption stores a step that needs [FeatureLevel].
func newOption(t *testing.T, namespace string) Op {
	t.Helper()
	return put(t, &resource.Service{
		Name: "new", Namespace: namespace, URLs: []string{"http://a.test"}, Use: []byte(`[{"extended":{"new":true}}]`),
	})
}

// recordedLevel returns the required level in the header of a snapshot or backup.
func recordedLevel(t *testing.T, magic string, file []byte) int {
	t.Helper()
	m, err := readSnapshot(bytes.NewReader(file), magic, func(section, []byte, []byte) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	return int(m.requiredLevel)
}

func TestRequiredLevel(t *testing.T) {
	for name, tt := range map[string]struct {
		ops  []Op
		want int
	}{
		"no new option":     {[]Op{put(t, service("a", "http://a.test"))}, BaseLevel},
		"a rejected option": {[]Op{newOption(t, "missing")}, BaseLevel},
		"a stored option":   {[]Op{newOption(t, "default")}, FeatureLevel},
		"a deleted option":  {[]Op{newOption(t, "default"), del("service", "new")}, FeatureLevel},
	} {
		t.Run(name, func(t *testing.T) {
			s := open(t)
			for _, op := range tt.ops {
				s.apply(op)
			}

			s.reopen()
			if got := s.RequiredLevel(); got != tt.want {
				t.Errorf("the database requires level %d, want %d", got, tt.want)
			}

			var snapshot, backup bytes.Buffer
			_, snapshotErr := s.Snapshot(&snapshot)
			_, backupErr := s.Backup(&backup, testTime)
			if err := errors.Join(snapshotErr, backupErr); err != nil {
				t.Fatal(err)
			}
			if got := recordedLevel(t, snapshotMagic, snapshot.Bytes()); got != tt.want {
				t.Errorf("a snapshot requires level %d, want %d", got, tt.want)
			}
			if got := recordedLevel(t, backupMagic, backup.Bytes()); got != tt.want {
				t.Errorf("a backup requires level %d, want %d", got, tt.want)
			}
		})
	}
}

// A member of the previous release would stop applying the log at the restore of such a backup.
func TestBackupPassesOnItsLevel(t *testing.T) {
	s := open(t)
	s.mustApply(newOption(t, "default"))
	var backup bytes.Buffer
	if _, err := s.Backup(&backup, testTime); err != nil {
		t.Fatal(err)
	}

	header, _, err := VerifyBackup(bytes.NewReader(backup.Bytes()))
	if err != nil || header.Level != FeatureLevel {
		t.Errorf("VerifyBackup = level %d, %v; want level %d", header.Level, err, FeatureLevel)
	}

	restored := open(t)
	if err := restored.restore(restoreCommands("r", backup.Bytes(), 1<<20)).Err; err != nil {
		t.Fatal(err)
	}
	if got := restored.RequiredLevel(); got != FeatureLevel {
		t.Errorf("after the restore, the database requires level %d, want %d", got, FeatureLevel)
	}
}

func TestHigherRequiredLevelIsRefused(t *testing.T) {
	newer := meta{format: fileFormat, requiredLevel: FeatureLevel + 1}
	_, err := decodeMeta(newer.encode())
	if _, ok := errors.AsType[*newerFormatError](err); !ok {
		t.Errorf("decodeMeta of the next level = %v, want an error about a newer format", err)
	}
}
