package manifest

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

const shopFile = `-- f.yaml --
services:
  - name: orders
    urls: [http://a]
    retries: 1
routes:
  - name: shop
    paths: [/]
    methods: [GET]
    service: order
`

var (
	ordersKey   = resource.Key{Kind: "service", Namespace: "default", Name: "orders"}
	misspeltKey = resource.Key{Kind: "service", Namespace: "default", Name: "order"}
	shopKey     = resource.Key{Kind: "route", Namespace: "default", Name: "shop"}
	unlistedKey = resource.Key{Kind: "module", Namespace: "default", Name: "old"}
)

// withPlaces returns the message of a rejection with places in shopFile, which it calls f.yaml.
func withPlaces(t *testing.T, rejection *resource.Error) string {
	t.Helper()
	file := filepath.Join(unpack(t, shopFile), "f.yaml")
	resources, err := Load([]string{file}, environment)
	if err != nil {
		t.Fatal(err)
	}

	located := resources.AddPlacesTo(fmt.Errorf("400 error from server: %w", rejection))
	return strings.ReplaceAll(located.Error(), file, "f.yaml")
}

// A server that lists the problems, and an older one that sends only the message, lead to the same text.
func TestAddPlacesTo(t *testing.T) {
	invalid := resource.Problem{Resource: ordersKey, Text: "retries is too large; use 10"}
	missing := resource.Problem{Resource: shopKey, Text: "service not found: order", Missing: misspeltKey}
	unlisted := resource.Problem{Resource: unlistedKey, Text: "is in use"}

	tests := map[string]struct {
		problems []resource.Problem
		want     string
	}{
		"two resources": {
			problems: []resource.Problem{invalid, missing},
			want: "f.yaml:4: service default/orders: retries is too large; use 10; " +
				"f.yaml:9: route default/shop: service not found: order; did you mean orders?",
		},
		"unlisted resource first": {
			problems: []resource.Problem{unlisted, invalid},
			want:     "module default/old: is in use; f.yaml:4: service default/orders: retries is too large; use 10",
		},
		"unlisted resource last": {
			problems: []resource.Problem{missing, unlisted, {Text: "and 2 more"}},
			want: "f.yaml:9: route default/shop: service not found: order; did you mean orders?; " +
				"module default/old: is in use; and 2 more",
		},
		"only an unlisted resource": {
			problems: []resource.Problem{unlisted},
			want:     "module default/old: is in use",
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			want := "400 error from server: " + tt.want
			rejection := resource.Errorf(resource.ValidationFailed, "%s", resource.JoinProblems(tt.problems))
			if got := withPlaces(t, rejection); got != want {
				t.Errorf("from the message:\ngot  %s\nwant %s", got, want)
			}

			rejection.Problems = tt.problems
			if got := withPlaces(t, rejection); got != want {
				t.Errorf("from the list:\ngot  %s\nwant %s", got, want)
			}
		})
	}
}

func TestPlacesDoNotDependOnWording(t *testing.T) {
	problems := []resource.Problem{{Resource: shopKey, Text: "there is no such service", Missing: misspeltKey}}
	rejection := &resource.Error{
		Code:     resource.ValidationFailed,
		Message:  resource.JoinProblems(problems),
		Problems: problems,
	}

	want := "400 error from server: f.yaml:9: route default/shop: there is no such service; did you mean orders?"
	if got := withPlaces(t, rejection); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestHintForStepOfNamespace(t *testing.T) {
	file := filepath.Join(unpack(t, `-- f.yaml --
namespaces:
  - name: shop
    use: [{module: login2}]
modules:
  - {name: login, namespace: shop, payloadFile: login.ts}
-- login.ts --
export {};
`), "f.yaml")
	resources, err := Load([]string{file}, environment)
	if err != nil {
		t.Fatal(err)
	}

	missing := resource.Key{Kind: "module", Namespace: "shop", Name: "login2"}
	rejection := resource.ErrorAbout(
		resource.Key{Kind: "namespace", Name: "shop"},
		&resource.FieldError{Sentence: resource.MissingText(missing), Missing: missing},
	)

	want := file + ":3: namespace shop: module not found: login2; did you mean login?"
	if got := resources.AddPlacesTo(rejection).Error(); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// A place may have no line, and the name of an imported file may be a number.
func TestSplitPlaceWithoutLine(t *testing.T) {
	if file, line := splitPlace("2024"); file != "2024" || line != 0 {
		t.Errorf("got the file %q and the line %d", file, line)
	}
}
