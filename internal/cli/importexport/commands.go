// Package importexport has the commands import and export, which share the code that writes resource files.
//
// import.go has the command and reads an original DGate. importkong.go and importopenapi.go read files, which the
// packages under internal/importer convert. importtarget.go reads what the server has. importproject.go and
// importnames.go make the result a project, and without one, importcreate.go makes sure that it replaces nothing.
// importstore.go stores it on the server, and importdir.go writes it to a directory instead.
//
// export.go reads the resources of a server, and exportfile.go writes them to files.
package importexport

import (
	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/session"
)

// exitIncomplete is the exit code of an import that has left something out.
const exitIncomplete = 2

// commands builds and runs the commands of this package.
type commands struct{ *session.Session }

// Commands returns the top-level commands of this package.
func Commands(sess *session.Session) []*cobra.Command {
	s := &commands{Session: sess}
	return []*cobra.Command{s.exportCommand(), s.importCommand()}
}
