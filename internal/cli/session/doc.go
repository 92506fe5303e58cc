// Package session holds what all commands share during one run of the CLI.
//
// session.go has the [Session] and reads files. confirm.go asks "apply this? [y/N]" before a change, unless --yes is
// given or standard input is not a terminal. flags.go has the shared flags. client.go connects to the admin API, with
// the credentials from flags, the environment or a password prompt. output.go prints responses in the format of -o,
// warnings.go prints warnings and implements --strict, accept.go reads --accept, and progress.go draws the status line.
// command.go has the common parts of commands, such as help, and exit.go gives an error an exit code.
// variables.go reads the files of --envfile, and environment.go that of -e. namespace.go decides which commands take
// -n and -e.
package session
