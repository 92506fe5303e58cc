package state

import (
	"bytes"
	"errors"
	"strconv"
	"testing"
)

// guardedDomain stores a field of level 19.
func guardedDomain() Op {
	return Op{
		Key:  key("domain", "partners"),
		Data: []byte(`{"name":"partners","namespace":"default","patterns":["a.test"],"clientAuth":"required"}`),
	}
}

func enableLevel(level int) Op { return Op{Key: enabledLevelKey(), Data: []byte(strconv.Itoa(level))} }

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
	rejected := guardedDomain()
	rejected.Key.Namespace = "missing"
	rejected.Data = bytes.Replace(rejected.Data, []byte("default"), []byte("missing"), 1)

	for name, tt := range map[string]struct {
		ops           []Op
		state, backup int
	}{
		"a member of level 19 remains": {ops: []Op{enableLevel(19), guardedDomain()}},
		"no new field":                 {ops: []Op{enableLevel(20), put(t, service("a", "http://a.test"))}},
		"a rejected field":             {ops: []Op{enableLevel(20), rejected}},
		"deleted before the upgrade":   {ops: []Op{guardedDomain(), del("domain", "partners"), enableLevel(20)}},
		"stored before the upgrade":    {ops: []Op{guardedDomain(), enableLevel(20)}, state: 19, backup: 19},
		"stored after the upgrade":     {ops: []Op{enableLevel(20), guardedDomain()}, state: 19, backup: 19},
		"deleted after the upgrade":    {ops: []Op{enableLevel(20), guardedDomain(), del("domain", "partners")}, state: 19},
	} {
		t.Run(name, func(t *testing.T) {
			s := open(t)
			for _, op := range tt.ops {
				s.apply(op)
			}

			s.reopen()
			if got := s.RequiredLevel(); got != tt.state {
				t.Errorf("the database requires level %d, want %d", got, tt.state)
			}

			var snapshot, backup bytes.Buffer
			_, snapshotErr := s.Snapshot(&snapshot)
			_, backupErr := s.Backup(&backup, testTime)
			if err := errors.Join(snapshotErr, backupErr); err != nil {
				t.Fatal(err)
			}
			if got := recordedLevel(t, snapshotMagic, snapshot.Bytes()); got != tt.state {
				t.Errorf("a snapshot requires level %d, want %d", got, tt.state)
			}
			if got := recordedLevel(t, backupMagic, backup.Bytes()); got != tt.backup {
				t.Errorf("a backup requires level %d, want %d", got, tt.backup)
			}
		})
	}
}

// A member of level 19 would stop applying the log at the restore of such a backup.
func TestBackupWithRequiredLevelNeedsUpgradedMembers(t *testing.T) {
	s := open(t)
	s.mustApply(enableLevel(levelRecording), guardedDomain())
	var backup bytes.Buffer
	if _, err := s.Backup(&backup, testTime); err != nil {
		t.Fatal(err)
	}

	header, _, err := VerifyBackup(&backup)
	if err != nil || header.Level != levelRecording {
		t.Errorf("VerifyBackup = level %d, %v; want level %d", header.Level, err, levelRecording)
	}
}

func TestHigherRequiredLevelIsRefused(t *testing.T) {
	newer := meta{format: fileFormat, requiredLevel: FeatureLevel + 1}
	_, err := decodeMeta(newer.encode())
	if _, ok := errors.AsType[*newerFormatError](err); !ok {
		t.Errorf("decodeMeta of the next level = %v, want an error about a newer format", err)
	}
}
