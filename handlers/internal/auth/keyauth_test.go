package auth

import (
	"context"
	"errors"
	"testing"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/gateway/moduledata"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// keyResults has the error of looking up each known key. Its consumer has the same name.
type keyResults map[string]error

func (k keyResults) Consumer(_ context.Context, _, key string) (*policy.Consumer, error) {
	if err, known := k[key]; known {
		return &policy.Consumer{Name: key}, err
	}
	return nil, resource.Errorf(resource.Unauthorized, "unknown key")
}

func TestKeyBesideBearerToken(t *testing.T) {
	t.Parallel()
	const alone, withJWT = `{"key-auth": {}}`, `{"key-auth": {}}, {"jwt": {"secret": "k"}}`
	const header = "Authorization: Bearer "
	jwt := hmacToken(t, `"sub": "ada"`)
	keys := keyResults{
		"bob": nil, "eve": nil, "unreadable": errors.New("the store is closed"),
		"expired": &moduledata.RejectedKeyError{Err: resource.Errorf(resource.Unauthorized, "expired")},
	}

	for _, tt := range []struct{ methods, key, token, want string }{
		{alone, "bob", "app.own", "user=bob, " + header + "app.own"},
		{alone, "bob", jwt, "user=bob, " + header + jwt},
		{alone, "unknown", "app.own", "401 [Bearer]"},
		{alone, "unknown", "bob", "401 [Bearer]"},
		{alone, "bob", "eve", "401 [Bearer]"},
		{alone, "bob", "expired", "401 [Bearer]"},
		{alone, "bob", "unreadable", "503 []"},
		{withJWT, "bob", "app.own", "user=bob, " + header + "app.own"},
		{withJWT, "bob", jwt, "user=ada, " + header + jwt + ", X-Api-Key: bob"},
		{
			withJWT, "bob", "a.b.c",
			`401 [Bearer error="invalid_token", error_description="it is not a signed JSON Web Token" Bearer]`,
		},
	} {
		a := newAuth(t, `{"any": [%s]}`, tt.methods)
		a.env.Consumers = keys
		if got := authOutcome(t, a, "X-Api-Key: "+tt.key, header+tt.token); got != tt.want {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}
