// Package reports has the commands that report on traffic and routes, and change nothing.
//
// stats.go queries statistics, and statstable.go prints them. tail.go follows live requests, and usage.go reports
// the usage of consumers. explain.go shows how a request would be routed, and audit.go how routes are protected.
package reports

import (
	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/session"
)

// commands builds and runs the commands of this package.
type commands struct{ *session.Session }

// Commands returns the top-level commands of this package.
func Commands(sess *session.Session) []*cobra.Command {
	s := &commands{Session: sess}
	return []*cobra.Command{
		s.explainCommand(),
		s.auditCommand(),
		s.statsCommand(),
		s.usageReportCommand(),
		s.tailCommand(),
	}
}
