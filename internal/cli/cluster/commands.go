// Package cluster has the commands that operate nodes and their data: status, cluster, backup and restore.
//
// cluster.go has status and the subcommands of cluster (ready, members, join, leave, remove, transfer, recover, token
// and snapshot), and clustertable.go prints their tables. backup.go has backup and restore, with age encryption and the
// confirmation of a restore, and progress.go counts their bytes.
package cluster

import (
	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/session"
)

// commands builds and runs the commands of this package.
type commands struct{ *session.Session }

// Commands returns the top-level commands of this package.
func Commands(sess *session.Session) []*cobra.Command {
	s := &commands{Session: sess}
	status := s.statusCommand()
	status.GroupID = session.GroupNode
	return []*cobra.Command{status, s.clusterCommand(), s.backupCommand(), s.restoreCommand()}
}
