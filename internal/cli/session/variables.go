package session

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/lib/text/envfile"
)

// fileVariable is a variable from a file of --envfile.
type fileVariable struct{ value, file string }

// Getenv returns a variable of the process, or else one that [Session.LoadEnv] has read, or "".
func (s *Session) Getenv(name string) string {
	value, _ := s.LookupEnv(name)
	return cmp.Or(value, s.fileVariables[name].value)
}

// LoadEnv reads the files of --envfile. A variable keeps the value that the process or an earlier file has for it.
//
// The variables never enter the environment of the process. There, HTTP_PROXY or SSL_CERT_FILE would let whoever can
// edit a file receive the admin token.
func (s *Session) LoadEnv(cmd *cobra.Command, files []string) error {
	s.fileVariables = map[string]fileVariable{}
	s.EnvFaults = envfile.Faults{}
	for _, file := range files {
		faults, err := envfile.Load([]string{file}, func(name, value string) error {
			if !s.isDefined(name) {
				s.fileVariables[name] = fileVariable{value: value, file: file}
			}
			return nil
		})
		if err != nil {
			return err
		}

		for name, fault := range faults {
			if s.isDefined(name) {
				continue
			}
			if strings.HasPrefix(name, "DGATE_") { // this program uses it
				return fault
			}
			s.EnvFaults[name] = fault
		}
	}

	if !cmd.Flags().Changed("follow") { // its default was read before the files
		s.Flags.Follow, _ = strconv.ParseBool(s.Getenv("DGATE_FOLLOW_REDIRECTS"))
	}
	return nil
}

// isDefined reports whether the process or a file that has been read has a variable, even with a fault.
func (s *Session) isDefined(name string) bool {
	_, isInProcess := s.LookupEnv(name)
	_, isLoaded := s.fileVariables[name]
	return isInProcess || isLoaded || s.EnvFaults[name] != nil
}

// checkAddressFromFile returns an error if a file of --envfile chooses the admin address for a credential that the same
// file does not have. isSet reports whether a flag was given.
func (s *Session) checkAddressFromFile(isSet func(flag string) bool) error {
	address := s.fileVariables["DGATE_ADMIN_API"]
	if address.value == "" || isSet("admin") {
		return nil
	}

	isFromElsewhere := func(name string) bool {
		return s.Getenv(name) != "" && s.fileVariables[name].file != address.file
	}
	if isSet("token") || isSet("auth") || isFromElsewhere("DGATE_ADMIN_TOKEN") || isFromElsewhere("DGATE_ADMIN_AUTH") {
		return fmt.Errorf(
			"%s cannot set DGATE_ADMIN_API for credentials from elsewhere; pass --admin, or set it in the shell",
			address.file,
		)
	}
	return nil
}
