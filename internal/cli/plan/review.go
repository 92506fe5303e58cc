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

// rereadWithoutSecrets reads the files again, without their secret values, after a first read has failed with firstErr.
// It returns firstErr unless only those values were missing and the token has the role read, which can neither compare
// nor apply them.
func rereadWithoutSecrets(
	s *session.Session, cmd *cobra.Command, reader manifest.Reader, names []string, firstErr error,
) (manifest.Files, error) {
	reader.WithoutSecrets = true
	reader.NeedsCertificates = true // without them, the plan would show their removal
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
		display.SafeLine(strings.Join(files.Missing, ", ")),
	)
	return files, nil
}
