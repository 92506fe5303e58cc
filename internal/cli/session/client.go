package session

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/lib/text"
)

// CallAndShow sends one request and shows the data of its response.
func (s *Session) CallAndShow(cmd *cobra.Command, call adminclient.Call, show func(json.RawMessage) error) error {
	return s.WithClient(cmd, func(client *adminclient.Client) error {
		data, err := client.FetchData(cmd.Context(), call)
		if err != nil {
			return err
		}
		return show(data)
	})
}

// DecodeJSONThen returns a function that decodes the data of a response for show.
func DecodeJSONThen[T any](show func(T) error) func(json.RawMessage) error {
	return func(data json.RawMessage) error {
		var value T
		if err := json.Unmarshal(data, &value); err != nil {
			return fmt.Errorf("read response: %w", err)
		}
		return show(value)
	}
}

// WithClient checks the output format, and calls use with a client for the admin API.
func (s *Session) WithClient(cmd *cobra.Command, use func(*adminclient.Client) error) error {
	if err := s.CheckOutputFormat(nil); err != nil { // nil: there is no source code to print
		return err
	}

	client, err := s.NewClient(cmd.Flags().Changed)
	if err != nil {
		return err
	}
	defer client.Close()
	return use(client)
}

// NewClient returns a client for the admin API, configured by the flags and the environment. isSet reports whether a
// flag was given. Without --show-values, it also sets s.Flags.ShowValues to whether the output is a terminal.
func (s *Session) NewClient(isSet func(flag string) bool) (*adminclient.Client, error) {
	if !slices.Contains(Formats, s.Flags.Output) {
		return nil, fmt.Errorf("output must be one of %s", strings.Join(Formats, ", "))
	}

	options := adminclient.Options{
		Address:         s.Flags.admin,
		FollowRedirects: s.Flags.Follow,
		Version:         s.Version.Version,
		Source:          adminclient.FromCommand,
	}

	if err := s.checkAddressFromFile(isSet); err != nil {
		return nil, err
	}
	if env := s.Getenv("DGATE_ADMIN_API"); env != "" && !isSet("admin") {
		options.Address = env
	}
	if err := s.setCredentials(&options, isSet); err != nil {
		return nil, err
	}

	if !isSet("show-values") {
		s.Flags.ShowValues = s.StdoutIsTerminal
	}
	options.ShowValues = s.Flags.ShowValues
	options.Unattended = s.Flags.Unattended
	options.Trace = s.Tracer()
	options.WarningOptions = s.Flags.WarningOptions
	options.Warn = s.Warn
	return adminclient.New(options)
}

// Tracer returns a function that prints a line for each request, or nil without --verbose.
func (s *Session) Tracer() func(adminclient.Exchange) {
	if !s.Flags.Verbose {
		return nil
	}
	return func(e adminclient.Exchange) {
		fmt.Fprintf(s.Stdout, "%s %s %s - %s %s\n", e.Proto, e.Method, e.URL, e.Status, e.Took)
	}
}

// setCredentials takes the credentials from the flags, or else from the environment. It may prompt for a password.
func (s *Session) setCredentials(options *adminclient.Options, isSet func(flag string) bool) error {
	auth := s.Flags.auth
	token := s.Flags.token
	switch {
	case isSet("auth") && isSet("token"):
		return errors.New("either --auth or --token, not both")
	case !isSet("auth") && !isSet("token"):
		auth = s.Getenv("DGATE_ADMIN_AUTH")
		token = s.Getenv("DGATE_ADMIN_TOKEN")
	}

	options.Token = text.CleanCredential(token) // normalized as the server does with its configured tokens
	if auth == "" || token != "" {
		return nil
	}
	var err error
	options.User, options.Password, err = s.SplitOrAskPassword(auth)
	return err
}

// SplitOrAskPassword splits user:password. If there is no colon, it prompts for the password.
func (s *Session) SplitOrAskPassword(auth string) (user, password string, err error) {
	user, password, ok := strings.Cut(auth, ":")
	if !ok {
		password, err = s.askPassword(user)
	}
	return user, password, err
}

// askPassword prompts for a password. On a terminal, it is not echoed.
func (s *Session) askPassword(user string) (string, error) {
	fmt.Fprintf(s.Stderr, "password for %s:", user)
	defer fmt.Fprintln(s.Stderr)

	if f, ok := s.Stdin.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		password, err := term.ReadPassword(int(f.Fd()))
		return string(password), err
	}

	line, err := bufio.NewReader(s.Stdin).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return "", fmt.Errorf("read the password: %w", err)
	}
	if line == "" {
		return "", errors.New("no password given")
	}
	return strings.TrimRight(line, "\r\n"), nil
}
