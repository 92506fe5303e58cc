package lint

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// The file never changes. One more rule would break the pipelines of users, and one fewer would open their gateways.
func TestStrictFailsOnTheSameRulesForever(t *testing.T) {
	released, err := os.ReadFile("testdata/strict-0.4.0.txt")
	if err != nil {
		t.Fatal(err)
	}

	var failing []string
	for _, doc := range Docs() {
		if (Options{Strictness: Strict}).Fails(Finding{Rule: doc.Rule}) {
			failing = append(failing, string(doc.Rule))
		}
		if !(Options{Strictness: StrictAll}).Fails(Finding{Rule: doc.Rule}) {
			t.Errorf("%s passes --strict=all", doc.Rule)
		}
	}

	if diff := cmp.Diff(strings.Fields(string(released)), failing); diff != "" {
		t.Errorf("(-0.4.0 +now):\n%s", diff)
	}
}

func TestRulesAreExplained(t *testing.T) {
	name := regexp.MustCompile(`^[a-z]+(-[a-z][a-z0-9]*)+$`)
	for _, doc := range Docs() {
		if !name.MatchString(string(doc.Rule)) || strings.HasPrefix(string(doc.Rule), pluginRulePrefix) {
			t.Errorf("%q is not a valid name", doc.Rule)
		}
		if !strings.HasSuffix(doc.Risk, ".") || !strings.HasSuffix(doc.Fix, ".") {
			t.Errorf("%s needs a sentence for its risk, and one for its fix", doc.Rule)
		}
	}
}

func TestFindingFailsByStrictnessUnlessIgnored(t *testing.T) {
	orders := resource.Key{Kind: "route", Namespace: "shop", Name: "orders"}
	old, recent := GuardRemoved.At(orders, "use", "old"), droppedHeader.At(orders, "when", "recent")
	for name, tt := range map[string]struct {
		finding    Finding
		strictness Strictness
		ignore     string
		want       bool
	}{
		"lenient":             {old, Lenient, "", false},
		"strict":              {old, Strict, "", true},
		"strict, newer rule":  {recent, Strict, "", false},
		"strict, future rule": {Finding{Rule: "not-invented-yet"}, Strict, "", false},
		"all, future rule":    {Finding{Rule: "not-invented-yet"}, StrictAll, "", true},
		"older server":        {Finding{Message: "m"}, Strict, "guard-removed", true},
		"plugin":              {PluginRule("signed").New("m"), Strict, "", true},
		"plugin ignored":      {PluginRule("signed").New("m"), Strict, "plugin-signed", false},
		"rule ignored":        {old, StrictAll, "guard-removed", false},
		"other rule":          {old, StrictAll, "dropped-header", true},
		"by name":             {old, Strict, "guard-removed:route/orders", false},
		"by namespace":        {old, Strict, "guard-removed:route/shop/orders", false},
		"other name":          {old, Strict, "guard-removed:route/order", true},
		"other namespace":     {old, Strict, "guard-removed:route/default/orders", true},
		"other kind":          {old, Strict, "guard-removed:service/orders", true},
		"no resource":         {GuardRemoved.New("and 3 more"), Strict, "guard-removed:route/orders", true},
	} {
		options := Options{tt.strictness, strings.Fields(tt.ignore)}
		if got := options.Fails(tt.finding); got != tt.want {
			t.Errorf("%s: fails is %t", name, got)
		}
	}
}

func TestCheckIgnore(t *testing.T) {
	for entry, want := range map[string]string{
		"guard-removed":                      "",
		"guard-removed:route/orders":         "",
		"deny-turned-off:namespace/shop":     "",
		"plugin-signed:route/shop/orders":    "",
		"changed-behavior":                   "",
		"upgrade-affects-route:route/orders": "",
		"":                                   "is not a rule",
		"guard-remove":                       "did you mean guard-removed?",
		"guard-removed:route/a,first-domain": "is a list",
		"guard-removed:":                     "is not a resource",
		"guard-removed:orders":               "write it like guard-removed:route/orders",
		"guard-removed:routes/orders":        "is not a resource",
	} {
		err := CheckIgnore(entry)
		if want == "" {
			if err != nil {
				t.Errorf("CheckIgnore(%q) = %v, want no error", entry, err)
			}
			continue
		}

		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("CheckIgnore(%q) = %v, want an error with %q", entry, err, want)
		}
	}
}
