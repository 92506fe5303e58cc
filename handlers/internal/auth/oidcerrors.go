package auth

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"golang.org/x/oauth2"
)

// errNoSession is the reason for a login. Errors that wrap it say why a session has ended.
var errNoSession = errors.New("the request has no valid session")

// The error codes of token endpoints, by whom they concern (RFC 6749, 5.2).
var (
	userErrorCodes      = []string{"invalid_grant", "access_denied", "token_inactive"} // the last is Ory Hydra's
	clientErrorCodes    = []string{"invalid_client", "unauthorized_client", "unsupported_grant_type"}
	temporaryErrorCodes = []string{"temporarily_unavailable", "server_error", "slow_down"}
	otherErrorCodes     = []string{"invalid_request", "invalid_scope", "invalid_target"}
)

// tokenError is an error response of the token endpoint.
type tokenError struct {
	status            int
	code, description string // may be empty
	wasEscaped        bool   // see [escapesCredentials]
}

// asTokenError converts the library's error for a response of the token endpoint, and returns others unchanged.
// config is that of the request.
func asTokenError(err error, config *oauth2.Config) error {
	failure, ok := errors.AsType[*oauth2.RetrieveError](err)
	if !ok {
		return err
	}
	return &tokenError{
		status:      failure.Response.StatusCode,
		code:        failure.ErrorCode,
		description: failure.ErrorDescription,
		wasEscaped:  escapesCredentials(config),
	}
}

// escapesCredentials reports whether the client's ID or secret is changed by the escaping that RFC 6749 requires in the
// Authorization header. Some providers, such as LemonLDAP::NG, do not undo it.
func escapesCredentials(config *oauth2.Config) bool {
	credentials := config.ClientID + config.ClientSecret
	return config.Endpoint.AuthStyle == oauth2.AuthStyleInHeader && url.QueryEscape(credentials) != credentials
}

// Error quotes the provider's own words, which may repeat a token. Events and statistics hide what is quoted.
func (e *tokenError) Error() string {
	text := fmt.Sprintf("the token endpoint responded with %d", e.status)
	if slices.Contains(slices.Concat(userErrorCodes, clientErrorCodes, temporaryErrorCodes, otherErrorCodes), e.code) {
		text += " " + e.code
	} else if e.code != "" {
		text += fmt.Sprintf(" %q", e.code)
	}
	if e.description != "" {
		text += fmt.Sprintf(" %q", e.description)
	}

	if e.code == "invalid_client" || (e.status == http.StatusUnauthorized && !e.endsGrant()) {
		text += ": the client secret or client_id is wrong"
		if e.wasEscaped {
			text += ", or the provider needs the option secret_in_body"
		}
	}
	return text
}

// isTemporary reports whether the provider is unavailable, as opposed to rejecting the request.
func (e *tokenError) isTemporary() bool {
	unavailable := e.status >= http.StatusInternalServerError || e.status == http.StatusTooManyRequests ||
		e.status == http.StatusRequestTimeout
	return unavailable || slices.Contains(temporaryErrorCodes, e.code)
}

// endsGrant reports whether the provider works, and no longer accepts one user's refresh token or code. Not all say so
// with invalid_grant: Dex sends invalid_request, and Glewlwyd no code.
func (e *tokenError) endsGrant() bool {
	if e.isTemporary() || slices.Contains(clientErrorCodes, e.code) {
		return false
	}

	// Auth0 has its own responses for a wrong client secret, and for a blocked user.
	if e.status == http.StatusUnauthorized && e.code == "access_denied" {
		return false
	}
	isBlockedByAuth0 := e.status == http.StatusForbidden && e.code == "unauthorized"

	return e.status == http.StatusBadRequest || slices.Contains(userErrorCodes, e.code) || isBlockedByAuth0
}

// refusesUser reports whether the response ends a session under renew_after.
func (e *tokenError) refusesUser() bool {
	// This is how Dex responds for a user who was deleted or disabled. It does the same if it cannot look the user up,
	// so the response also counts as a failure of the provider.
	isUnknownToDex := e.status == http.StatusInternalServerError && e.code == "invalid_request"
	return e.endsGrant() || isUnknownToDex
}

// refusedRenewal returns the reason for a login after the provider has responded to a renewal with err.
func refusedRenewal(err error) error {
	return fmt.Errorf("%w, because the provider refused its renewal: %w", errNoSession, err)
}
