package caddymodule

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/adminguard"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
)

// checkSockets rejects invalid values of the option sockets.
func checkSockets(paths []string) error {
	var errs []error
	for _, path := range paths {
		if !filepath.IsAbs(path) || strings.ContainsAny(path, "*{") {
			errs = append(errs, fmt.Errorf(
				"sockets: %q must be an absolute path without wildcards or placeholders, such as /run/app.sock", path,
			))
		}
	}
	return errors.Join(errs...)
}

// egressGuard adds the Unix sockets of one configuration to the node's rules for outgoing connections.
type egressGuard struct {
	*fetch.Client
	sockets []string
}

// CheckSocketPath returns an error unless services may use the socket at a clean path.
func (g egressGuard) CheckSocketPath(path string) error {
	if err := g.CheckSocketPeer(path); err != nil {
		return err
	}
	if !slices.ContainsFunc(g.sockets, func(allowed string) bool { return filepath.Clean(allowed) == path }) {
		return fmt.Errorf("the global option dgate in the Caddyfile needs the line: sockets %s", path)
	}
	return nil
}

// CheckSocketPeer returns an error for Caddy's admin socket.
func (egressGuard) CheckSocketPeer(name string) error { return adminguard.CheckSocket(name) }

var _ upstream.SocketFilter = egressGuard{}
