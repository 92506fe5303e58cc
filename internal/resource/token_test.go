package resource

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestToken(t *testing.T) {
	const text = "sixteen-and-more"
	tests := map[string]struct {
		body string
		want string   // the error
		in   []string // namespaces
	}{
		"everywhere":         {`"role":"read"`, "", []string{"*"}},
		"an admin":           {`"role":"admin","namespaces":["*"]`, "", []string{"*"}},
		"two namespaces":     {`"role":"write","namespaces":["a","b","a"]`, "", []string{"a", "b"}},
		"no namespace":       {`"role":"write","namespaces":[]`, "namespaces must name a namespace, or * for all", nil},
		"null, as not given": {`"role":"write","namespaces":null`, "", []string{"*"}},
		"an empty namespace": {`"role":"write","namespaces":[""]`, "namespaces[0] is required", nil},
		"all and one": {
			`"role":"write","namespaces":["a","*"]`,
			"namespaces[1] means all namespaces and cannot be combined with others",
			nil,
		},
		"an admin of one": {
			`"role":"admin","namespaces":["a"]`, "namespaces must be * for the admin role, which is cluster-wide", nil,
		},
		"no role":      {`"tags":["a"]`, "role is required: read, write, admin, keys", nil},
		"another role": {`"role":"root"`, "role must be one of read, write, admin, keys", nil},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			obj, err := Decode(MustKind("token"), []byte(`{"name":"t","value":"`+text+`",`+tt.body+`}`), Strict)
			if err == nil {
				err = obj.Validate()
			}
			if tt.want != "" {
				if err == nil || err.Error() != tt.want {
					t.Errorf("got %v, want %s", err, tt.want)
				}
				return
			}

			if err != nil {
				t.Fatal(err)
			}
			stored, err := Encode(obj)
			if err != nil || strings.Contains(string(stored), text) {
				t.Errorf("Encode = %s, %v, want the token without its plaintext", stored, err)
			}

			token := obj.(*Token)
			if diff := cmp.Diff(tt.in, token.Namespaces); diff != "" {
				t.Errorf("the token's namespaces (-want +got):\n%s", diff)
			}
			refs := len(token.References())
			if refs != len(tt.in) && !token.CoversAllNamespaces() {
				t.Errorf("a token for %q has %d references, want one for each namespace", tt.in, refs)
			}
			if refs > 0 && token.CoversAllNamespaces() {
				t.Errorf("a token for all namespaces has %d references, want none", refs)
			}
		})
	}
}

// An empty claim would add a second error to that of the validation.
func TestMissingValueClaimsNothing(t *testing.T) {
	if claims := append(new(Token).Claims(), new(APIKey).Claims()...); len(claims) > 0 {
		t.Errorf("got %v, want no claims", claims)
	}
}
