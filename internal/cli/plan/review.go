package plan

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// rereadWithoutSecrets reads the named files again, without their secret values, after a first read has failed with
// firstErr. That lets a token with the role read, which can neither compare nor apply those values, show a plan. It
// returns firstErr if the second read fails too, or if the token has another role.
func rereadWithoutSecrets(
	s *session.Session, cmd *cobra.Command, reader manifest.Reader, names []string, firstErr error,
) (manifest.Files, error) {
	reader.AllowMissingSecrets = true
	reader.RequireCertificates = true // without them, the plan would show their removal
	files, err := reader.Read(names)
	if err != nil {
		return files, firstErr
	}

	var access struct{ Role string }
	err = s.CallAndShow(cmd, adminclient.Get(nil, "access"), func(data json.RawMessage) error {
		return json.Unmarshal(data, &access)
	})
	if err != nil || access.Role != resource.RoleRead {
		return files, firstErr
	}

	fmt.Fprintf(
		s.Stderr,
		"not compared, because they have no value here: %s\n",
		display.SafeLine(strings.Join(files.UnresolvedPlaceholders, ", ")),
	)
	return files, nil
}
