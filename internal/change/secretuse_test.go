package change_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// What a policy cannot work with is warned about, whichever of the two changes.
func TestSecretWarnings(t *testing.T) {
	put := func(all ...resource.Object) (changes []change.Change) {
		for _, obj := range all {
			changes = append(changes, change.Change{Object: obj})
		}
		return changes
	}

	route := func(secret string) resource.Object {
		return &resource.Route{
			Name: "r", Namespace: "default", Paths: []string{"/"}, Methods: []string{"GET"}, Service: "s",
			Use: json.RawMessage(fmt.Sprintf(`[{"cors":{}},{"jwt":{"secret":"%s"}}]`, secret)),
		}
	}

	namespace := &resource.Namespace{Name: "default", Use: json.RawMessage(`[{"jwt":{"secret":"s"}}]`)}
	service := &resource.Service{Name: "s", Namespace: "default", URLs: []string{"http://a"}}
	ofRoute := []string{"route r: use[1].jwt.secret: the secret s must have 5 letters; requests get 503 until it does"}
	missing := []string{"route r: use[1].jwt.secret: secret s does not exist; requests get 503 until it is created"}
	remove := change.Change{Key: secret("").Key()}

	tests := map[string]struct {
		before, changes []change.Change
		want            []string
	}{
		"both":           {nil, put(secret("tiny"), route("s")), ofRoute},
		"both are right": {nil, put(secret("large"), route("s")), nil},
		"the policy":     {put(secret("tiny")), put(route("s")), ofRoute},
		"the secret":     {put(route("s")), put(secret("tiny")), ofRoute},
		"mended":         {put(secret("tiny"), route("s")), put(secret("large")), nil},
		"mended by another": {
			put(secret("tiny"), route("s")),
			put(route("other")),
			[]string{strings.Replace(missing[0], "secret s ", "secret other ", 1)},
		},
		"a value that stays": {put(secret("tiny")), put(secret(resource.Redacted, "tag"), route("s")), ofRoute},
		"something else":     {put(secret("tiny"), route("s")), put(service), nil},
		"no secret any more": {put(secret("large"), route("s")), []change.Change{remove}, missing},
		"none yet":           {nil, put(route("s")), missing},
		"an escaped name":    {put(route(`\u0073`)), put(secret("tiny")), ofRoute},
		"it goes meanwhile":  {put(secret("large")), append(put(route("s")), remove), missing},
		"neither any more":   {put(secret("large"), route("s")), []change.Change{remove, {Key: route("s").Key()}}, nil},
		"of a namespace": {
			put(secret("tiny")),
			put(namespace),
			[]string{
				"namespace default: use[0].jwt.secret: the secret s must have 5 letters; requests get 503 until it does",
			},
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			w := change.Writer{
				Trusted: true,
				Store:   changetest.New(t),
				Sealer:  &sealer{},
				DescribeSecretNeeds: func(_ resource.Step, secret string) string {
					if len(secret) < 5 {
						return "5 letters"
					}
					return ""
				},
			}

			if _, err := w.Apply(t.Context(), append(put(service), tt.before...)...); err != nil {
				t.Fatal(err)
			}
			plan, err := w.Plan(t.Context(), tt.changes...)
			if err != nil || !slices.Equal(plan.Warnings.Messages(), tt.want) {
				t.Errorf("got %q and the error %v, want %q", plan.Warnings.Messages(), err, tt.want)
			}

			bare := change.Writer{Trusted: true, Store: w.Store}
			plan, err = bare.Plan(t.Context(), tt.changes...)
			tt.want = slices.DeleteFunc(slices.Clone(tt.want), func(w string) bool {
				return strings.Contains(w, "must have")
			})
			if err != nil || !slices.Equal(plan.Warnings.Messages(), tt.want) {
				t.Errorf("without a sealer: got %q and the error %v, want %q", plan.Warnings.Messages(), err, tt.want)
			}
		})
	}
}
