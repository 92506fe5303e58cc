package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
)

// consoleCommand returns the command that makes the server's web console available at a local URL.
func (s *commands) consoleCommand() *cobra.Command {
	listen := "localhost:0"
	cmd := &cobra.Command{
		Use:     "console",
		Short:   "Open the web console in your browser",
		GroupID: session.GroupNode,
		Long: `Serve the web console at a local URL until Ctrl+C. Works with any server that the other
commands can reach, with the same credentials. Only someone who knows the URL can use it.`,
		Example:           "  " + s.ProgramName + " console",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE:              func(cmd *cobra.Command, _ []string) error { return s.serveConsole(cmd, listen) },
	}

	cmd.Flags().StringVar(&listen, "listen", listen, "`address` to listen on")
	return cmd
}

// serveConsole proxies the web console at the local address listen, and prints its URL. It returns when the command's
// context ends.
func (s *commands) serveConsole(cmd *cobra.Command, listen string) error {
	// Flags().Changed tells NewClient which connection flags the user has set explicitly.
	client, err := s.NewClient(cmd.Flags().Changed)
	if err != nil {
		return err
	}
	defer client.Close()

	// Fail now if the server is unreachable or rejects the credentials.
	whoAmI := adminclient.Call{Method: http.MethodGet, Path: []string{"access"}}
	if _, err := client.Do(cmd.Context(), whoAmI); err != nil {
		return err
	}

	listener, err := new(net.ListenConfig).Listen(cmd.Context(), "tcp", listen)
	if err != nil {
		return err
	}

	// Requests are forwarded with the user's credentials, so only a random path gives access.
	secretPrefix := "/" + strings.ToLower(rand.Text())
	errorLog := log.New(s.Stderr, "", 0)
	server := &http.Server{
		Handler:           http.StripPrefix(secretPrefix, client.ProxyHandler(errorLog)),
		ErrorLog:          errorLog,
		ReadHeaderTimeout: 10 * time.Second,
	}
	stop := context.AfterFunc(cmd.Context(), func() { server.Close() })
	defer stop()

	host, _, _ := net.SplitHostPort(listen) // keep the host as the user wrote it, such as localhost
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	fmt.Fprintf(s.Stdout, "http://%s%s/dgate/\n", net.JoinHostPort(cmp.Or(host, "localhost"), port), secretPrefix)
	fmt.Fprintln(s.Stderr, "open this address in your browser; press Ctrl+C to stop")
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
