package identity

import (
	"slices"
	"testing"
)

func TestFlagsInClaims(t *testing.T) {
	claims := Claims{"roles": map[string]any{"admin": false, "editor": map[string]any{}, "owner": nil, "viewer": true}}
	if got := claims.GrantedValues("roles"); !slices.Equal(got, []string{"editor", "viewer"}) {
		t.Errorf("the claim grants %v", got)
	}
	if got := claims.AsList("roles"); len(got) != 4 {
		t.Errorf("conditions see %v", got)
	}
}
