package lint

import (
	"regexp"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestStrictFailsOnEveryRule(t *testing.T) {
	for _, doc := range Docs() {
		if !(Options{Strict: true}).Fails(Finding{Rule: doc.Rule}) {
			t.Errorf("%s passes in strict mode, want it to fail", doc.Rule)
		}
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

func TestFindingFailsIfStrictUnlessIgnored(t *testing.T) {
	orders := resource.Key{Kind: "route", Namespace: "shop", Name: "orders"}
	removed := GuardRemoved.At(orders, "use", "it is open")
	for name, tt := range map[string]struct {
		finding Finding
		strict  bool
		ignore  string
		want    bool
	}{
		"lenient":         {removed, false, "", false},
		"strict":          {removed, true, "", true},
		"unknown rule":    {Finding{Rule: "not-invented-yet"}, true, "", true},
		"plugin":          {PluginRule("signed").New("m"), true, "", true},
		"plugin ignored":  {PluginRule("signed").New("m"), true, "plugin-signed", false},
		"rule ignored":    {removed, true, "guard-removed", false},
		"misspelled":      {removed, true, "guard-remove", true},
		"other rule":      {removed, true, "dropped-header", true},
		"by name":         {removed, true, "guard-removed:route/orders", false},
		"by namespace":    {removed, true, "guard-removed:route/shop/orders", false},
		"other name":      {removed, true, "guard-removed:route/order", true},
		"other namespace": {removed, true, "guard-removed:route/default/orders", true},
		"other kind":      {removed, true, "guard-removed:service/orders", true},
		"no resource":     {GuardRemoved.New("and 3 more"), true, "guard-removed:route/orders", true},
	} {
		options := Options{Strict: tt.strict, Ignore: strings.Fields(tt.ignore)}
		if got := options.Fails(tt.finding); got != tt.want {
			t.Errorf("%s: fails is %t, want %t", name, got, tt.want)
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
		"guard-remove":                       "",
		"Guard removed":                      "is not a rule",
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
