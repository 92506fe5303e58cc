package raftstorage

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/lib/atomicfile"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/disk"
)

// currentTermKey is the key under which raft keeps its term.
var currentTermKey = []byte("CurrentTerm")

// bootstrapAlone makes this node the only voter of a new cluster. Unlike raft.BootstrapCluster, it can complete a
// bootstrap that was interrupted between writing the term and writing the first entry.
func (d *data) bootstrapAlone(address string) (raft.Configuration, error) {
	alone := raft.Configuration{
		Servers: []raft.Server{{Suffrage: raft.Voter, ID: d.id(), Address: raft.ServerAddress(address)}},
	}
	return alone, d.bootstrapAs(alone.Servers)
}

// bootstrapAs bootstraps a cluster of the given servers: it writes term 1 and a first log entry that lists them. It
// refuses if this server has been in a cluster before. Raft must be stopped; see [store.restartRaft].
func (d *data) bootstrapAs(servers []raft.Server) error {
	if last, err := d.retryingLog.LastIndex(); err != nil || last > 0 {
		return errors.Join(errors.New("bootstrap: a log already exists"), err)
	}

	term, err := d.retryingLog.GetUint64(currentTermKey)
	if err != nil && !disk.IsNilOrNotFound(err) {
		return fmt.Errorf("bootstrap: %w", err)
	}
	if term > 1 { // term 1 is only an interrupted bootstrap
		return fmt.Errorf(
			"the log is empty, but this server has been in term %d: restore the data directory from a backup", term,
		)
	}

	if err := d.retryingLog.SetUint64(currentTermKey, 1); err != nil {
		return fmt.Errorf("bootstrap: %w", err)
	}

	conf := raft.Configuration{Servers: servers}
	entry := &raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(conf)}
	if err := d.retryingLog.StoreLog(entry); err != nil {
		return fmt.Errorf("bootstrap: %w", err)
	}
	return nil
}

// verifyAndSaveClusterID verifies that the cluster-id file matches the state's cluster ID, and writes the file if
// needed. [Node.Recover] changes the ID in the state first, so the file may be outdated. A mismatch is therefore
// accepted if that recovery is unfinished, or if the file holds the cluster's original ID ([state.DB.SealID]).
func (d *data) verifyAndSaveClusterID() error {
	id := d.db.ClusterID()
	if d.cfg.Memory || id == "" {
		return d.saveClusterID()
	}

	path := d.cfg.path(clusterIDFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return d.saveClusterID()
	}
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}

	savedID := strings.TrimSpace(string(data))
	if savedID == id {
		d.savedClusterID.Store(&id)
		return nil
	}
	if savedID != "" && savedID != d.db.SealID() && d.clusterPledge.Promises().Recovering != id {
		// The file names another cluster, and no recovery explains that.
		return fmt.Errorf(
			"the state is of cluster %s and the data directory of cluster %s: they do not belong together", id, savedID,
		)
	}
	return d.saveClusterID()
}

// syncClusterIDFile updates the cluster-id file when the state's cluster ID is first set or changes. Writing the file
// blocks raft from applying entries, which is acceptable because most clusters set their ID only once.
func (d *data) syncClusterIDFile() {
	id := d.db.ClusterID()
	if savedID := d.savedClusterID.Load(); id == "" || savedID == nil || *savedID == id {
		// There is no new ID to write, or verifyAndSaveClusterID has not verified the file yet.
		return
	}

	if err := d.saveClusterID(); err != nil {
		d.log().Error("failed to write the copy of the cluster ID; retrying at the next start", zap.Error(err))
	}
}

// saveClusterID writes the cluster-id file. A full disk is not an error.
func (d *data) saveClusterID() error {
	err := d.writeClusterIDFile()
	if state.IsDiskFull(err) {
		d.log().Warn("no space for the copy of the cluster's id", zap.Error(err)) // retried at the next start
		return nil
	}
	return err
}

// writeClusterIDFile writes the state's cluster ID, if it has one, to the cluster-id file, and removes joiningFile.
func (d *data) writeClusterIDFile() error {
	if d.cfg.Memory {
		return nil
	}

	d.clusterIDMu.Lock()
	defer d.clusterIDMu.Unlock()

	id := d.db.ClusterID()
	defer d.savedClusterID.Store(&id) // even after an error, or syncClusterIDFile would retry for every log entry
	if id == "" {
		return nil
	}

	const syncToDisk = true
	writeErr := atomicfile.Write(d.cfg.path(clusterIDFile), []byte(id+"\n"), syncToDisk)
	removeErr := atomicfile.Remove(d.cfg.path(joiningFile))
	if err := errors.Join(writeErr, removeErr); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	return nil
}
