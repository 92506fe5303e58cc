package state

import (
	"bytes"
	"fmt"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestReleasedBackupHistory restores a release's backup at the time it was taken, when no transaction is
// old enough to be dropped. TestFormats, in tests, checks the rest of the backup.
func TestReleasedBackupHistory(t *testing.T) {
	t.Parallel()
	backup, err := os.ReadFile("../../../tests/testdata/formats/2/backup")
	if err != nil {
		t.Fatal(err)
	}

	header, _, err := VerifyBackup(bytes.NewReader(backup))
	if err != nil {
		t.Fatal(err)
	}
	s := open(t)
	cmds := restoreCommands("r", backup, 1<<20)
	last := &cmds[len(cmds)-1]
	last.Time, last.Anew, last.Origin = header.Taken, true, &Origin{Source: "restore"}
	if o := s.restore(cmds); o.Err != nil {
		t.Fatal(o.Err)
	}

	var got []string
	err = s.View(func(r *Reader) error {
		for tx, err := range r.History(0) {
			if err != nil {
				return err
			}
			line := fmt.Sprintf("%s: %d", tx.Source, len(tx.Changes))

			for _, c := range tx.Changes {
				if !c.Before.Exists() {
					continue
				}
				old, found, err := r.Content(c.Key, c.Before)
				if err != nil {
					return err
				}
				if found && ContentOf(old.Data) == c.Before {
					line += fmt.Sprintf(", with the old %s %s", c.Key.Kind, c.Key.Name)
				}
			}

			got = append(got, line)
		}

		return nil
	})

	want := []string{
		"restore: 0",
		"command: 1, with the old key revoked",
		"command: 1",
		"command: 1, with the old secret greeting",
		"file: 24", // policies.yaml
		"file: 13", // resources.yaml
	}

	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%v, transactions and their numbers of changes (-want +got):\n%s", err, diff)
	}
}
