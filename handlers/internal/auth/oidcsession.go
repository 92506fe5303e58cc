package auth

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/auth/jwt"
)

// session is stored in the cookies of a logged-in user. Other releases read it, so its field names must not change.
type session struct {
	IDToken  string          // verified when it was received
	UserInfo json.RawMessage `json:",omitempty"` // a JSON object with the claims that tokenClaims lacks
	Refresh  string          // token that renews the session; empty if there is none
	Renew    time.Time       // when renewal is due
	End      time.Time
	Page     string `json:",omitempty"` // where the login led, for a repeated callback

	// Outdated is true if the last renewal brought no ID token.
	Outdated bool `json:",omitempty"`
	// Renewable names the claims that the UserInfo endpoint has sent so far. Their values in an outdated ID token are
	// ignored, because a provider may omit a list such as groups once it is empty.
	Renewable []string `json:",omitempty"`

	// A cookie that a release up to 0.8.0 has written lacks the remaining fields.

	// ID stays the same from the login to the logout, and Renewals counts the renewals between them.
	ID       string `json:",omitempty"`
	Renewals int    `json:",omitempty"`
	// LastLogout is the value that the browser's logout marker had at the login. See [clientCookies.markLogout].
	LastLogout string `json:",omitempty"`
	// Access is the access token, if a step forwards it. Resource is the API for which it was requested, if any.
	Access   string `json:",omitempty"`
	Resource string `json:",omitempty"`

	// One of 0.9.0 lacks the following fields.

	// LoggedIn is the time of the login, and Confirmed that of the login or the last successful renewal.
	LoggedIn  time.Time `json:",omitzero"`
	Confirmed time.Time `json:",omitzero"`
}

// deriveID returns an ID for a session that has none. All nodes derive the same.
func (s *session) deriveID() string {
	sum := sha256.Sum256([]byte(s.IDToken + "\x00" + s.Refresh))
	return base64.RawURLEncoding.EncodeToString(sum[:16])
}

// isNewerThan compares two states of one session.
func (s *session) isNewerThan(other *session) bool {
	if s.Renewals != other.Renewals {
		return s.Renewals > other.Renewals
	}
	return s.End.After(other.End)
}

var (
	// loginClaims say how the user logged in. A refreshed ID token need not repeat them (OpenID Connect Core, 12.2).
	loginClaims = []string{"auth_time", "acr", "amr"}
	// protocolClaims describe the ID token itself, so UserInfo never replaces them.
	protocolClaims = []string{"iss", "sub", "aud", "azp", "exp", "iat", "tid"}
)

// claims returns the claims of the ID token and of UserInfo.
func (s *session) claims() (map[string]any, error) {
	claims, err := s.tokenClaims()
	if err != nil {
		return nil, err
	}

	if s.UserInfo != nil {
		userInfoClaims, err := parseClaimSet(s.UserInfo)
		if err != nil {
			return nil, err
		}
		for name, value := range userInfoClaims {
			if claims[name] == nil {
				claims[name] = value
			}
		}
	}

	jwt.NormalizeNumbers(claims)
	return claims, nil
}

// tokenClaims returns the claims of the ID token. If the token is outdated, it omits those that UserInfo renews.
func (s *session) tokenClaims() (map[string]any, error) {
	if strings.Count(s.IDToken, ".") != 2 {
		return nil, errors.New("the session has no ID token")
	}
	// The second part is the payload. Its signature was verified when the token was received.
	_, rest, _ := strings.Cut(s.IDToken, ".")
	payload, _, _ := strings.Cut(rest, ".")
	data, err := base64.RawURLEncoding.DecodeString(payload)
	if err != nil {
		return nil, err
	}

	claims, err := parseClaimSet(data)
	if s.Outdated {
		for _, name := range s.Renewable {
			delete(claims, name)
		}
	}
	return claims, err
}

// parseClaimSet decodes a JSON object, and keeps its numbers as [json.Number].
func parseClaimSet(data []byte) (claims map[string]any, err error) {
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	err = dec.Decode(&claims)
	return claims, err
}

// storeExtraClaims stores in s.UserInfo the claims that the ID token lacks, and adds the names of those in info to
// s.Renewable. info is the response of the provider's UserInfo endpoint, and oldClaims are the claims of the session
// that this one renews. Both may be nil.
func (s *session) storeExtraClaims(info map[string]json.RawMessage, oldClaims map[string]any) error {
	extra := map[string]any{}
	for _, name := range loginClaims {
		extra[name] = oldClaims[name]
	}
	// Without a UserInfo response, keep the earlier verdict on the email address. If an earlier email_verified: false
	// were lost, the address in the ID token would become trusted.
	if info == nil {
		extra["email_verified"] = oldClaims["email_verified"]
	}

	for name, value := range info {
		extra[name] = value
		s.markRenewable(name)
	}

	tokenClaims, err := s.tokenClaims()
	if err != nil {
		return err
	}

	// Keep only what the ID token does not have, to save space in the cookies.
	for name, value := range extra {
		if value == nil || tokenClaims[name] != nil {
			delete(extra, name)
		}
	}

	if len(extra) > 0 {
		s.UserInfo, err = json.Marshal(extra)
	}
	return err
}

// markRenewable adds a claim that UserInfo has sent to s.Renewable, unless it describes the login or the ID token.
func (s *session) markRenewable(name string) {
	describesLogin := slices.Contains(protocolClaims, name) || slices.Contains(loginClaims, name)
	if !describesLogin && !slices.Contains(s.Renewable, name) {
		// Clip forces a copy, because the previous session shares the array.
		s.Renewable = append(slices.Clip(s.Renewable), name)
	}
}
