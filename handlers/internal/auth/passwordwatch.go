package auth

import (
	"context"
	"errors"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/internal/streamwatch"
	"github.com/dgate-io/caddy-dgate/internal/auth/password"
)

var errPasswordRevoked = errors.New("the password of the stream is no longer valid")

// passwordWatch ends a stream when its user is removed from the htpasswd file, or gets another password.
type passwordWatch struct {
	streamwatch.Watch
	policy    *basicAuth
	namespace string
	login     request.PasswordLogin
	hash      password.Hash // the last one that the login has matched
}

// Follow implements [streamwatch.Credential].
func (p *passwordWatch) Follow(s *streamwatch.Stream) { s.EndOnRevocation(p.recheck) }

// recheck returns an error if the login has been revoked. While that cannot be determined, the stream goes on.
func (p *passwordWatch) recheck(ctx context.Context) error {
	file, err := p.policy.files.get(ctx, p.policy.env.Secrets, p.namespace, p.policy.Secret)
	if errors.Is(err, errNoSecret) {
		return errPasswordRevoked
	}
	if err != nil {
		return nil //nolint:nilerr // the next check tries again
	}

	hash, exists := file.hashesByUser[p.login.User]
	if !exists {
		return errPasswordRevoked
	}
	if hash == p.hash {
		return nil
	}

	// A tool that writes the whole file gives the same password a new salt.
	matches, err := file.queue.Matches(ctx, hash, p.login.User, []byte(p.login.Password))
	if err == nil && !matches {
		return errPasswordRevoked
	}
	p.hash = hash // after an error, the request has ended
	return nil
}
