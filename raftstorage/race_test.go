//go:build race

package raftstorage

import "testing"

// changesAddresses skips a test in which the leader writes another server's new address. hashicorp/raft then
// replaces its record of that server while updateLastAppended reads the id without the lock. The id stays the same,
// but the race detector reports it in some runs. The step test of .ci/run runs these tests without the detector.
func changesAddresses(t *testing.T) {
	t.Helper()
	t.Skip("hashicorp/raft reads a server's id without a lock while its address changes")
}
