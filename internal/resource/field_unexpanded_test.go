package resource

import (
	"errors"
	"reflect"
	"testing"
)

func TestUnexpandedCredentials(t *testing.T) {
	for _, value := range []string{
		"$DGATE_ADMIN_TOKEN", "$dgate_admin_token", "${ADMIN_TOKEN:-dev}", "$(DGATE_ADMIN_TOKEN)",
		"%DGATE_ADMIN_TOKEN%",
		"$env:ADMIN_TOKEN", "${{secrets.TOKEN}}", "{{.Values.token}}", "{$DGATE_ADMIN_TOKEN}", "{env.ADMIN_TOKEN}",
		"{ENV:ADMIN_TOKEN}", "{vault://env/token}", "@admin-token.txt", "$s3_secret_access_key", "@/run/secrets/token",
	} {
		for _, obj := range []Object{
			&Token{Name: "t", Role: RoleAdmin, Namespaces: []string{AllNamespaces}, Value: value},
			&APIKey{Name: "k", Namespace: "n", Consumer: "c", Value: value},
		} {
			// The second validation sees only the hash.
			if err := errors.Join(obj.Validate(), obj.Validate()); err != nil {
				t.Errorf("%T %s: %v", obj, value, err)
			}
			if !reflect.ValueOf(obj).Elem().FieldByName("Guessable").Bool() {
				t.Errorf("%T %s is not marked as guessable", obj, value)
			}
		}
	}
	if !IsUnexpandedReference("$PASSWORD\n") {
		t.Error("the line break of a YAML block hides a reference")
	}

	for _, value := range []string{
		GenerateKeyText("k"), "$Xk3_vQ9zLm2Rt8Wp", "@Xk3.vQ9zLm2Rt8Wp", "$2a$10$abcdefghijk", `{"env":{"a":"bcdef"}}`,
		"{3F2504E0-4F89-41D3-9A0C-0305E82C3301}",
	} {
		if IsUnexpandedReference(value) {
			t.Errorf("%s counts as unexpanded", value)
		}
	}
}
