package node

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// Each way in which dgate-cli sends requests works with Caddy's enforce_origin.
func TestCLIWithEnforceOrigin(t *testing.T) {
	t.Parallel()
	const admin = "admin {$ADMIN_ADDR}"
	c := harness.Start(t, harness.Replace(harness.DefaultCaddyfile, admin, admin+" {\nenforce_origin\n}"))

	for _, line := range []string{
		"dgate-cli status",
		"dgate-cli namespace create shop",
		"dgate-cli backup -o backup",
		"dgate-cli namespace delete shop",
		"dgate-cli restore backup --yes",
		"dgate-cli namespace get shop",
	} {
		mustRunLine(t, c, line)
	}
}
