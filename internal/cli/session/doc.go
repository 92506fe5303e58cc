// Package session holds what all commands share during one run of the CLI.
//
// session.go has the [Session] and reads its input, and flags.go has the shared flags. client.go connects to the
// admin API. output.go prints responses in the selected format, warnings.go prints warnings and implements
// --strict, and progress.go draws the status line. command.go has the common parts of commands, such as help, and
// exit.go gives an error an exit code.
package session
