package steporder

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

func init() {
	reads := func(parts policyinfo.Parts) policyinfo.Reads { return policyinfo.Reads{Parts: parts} }
	login := policyinfo.Traits{IdentifiesClients: true, AdmitsAsGuard: true, CanRunOnCopy: true}
	for name, traits := range map[string]policyinfo.Traits{
		"key":         login,
		"jwt":         login,
		"optional":    {IdentifiesClients: true},
		"cors":        {AnswersPreflights: true},
		"ip":          {ChecksAddress: true, AdmitsAsGuard: true},
		"limit":       {IsLimit: true},
		"ipLimit":     {IsLimit: true, PlaceholderReads: reads(policyinfo.Client)},
		"headerLimit": {IsLimit: true, PlaceholderReads: reads(policyinfo.Headers)},
		"quota":       {IsLimit: true, NeedsIdentity: true, PlaceholderReads: reads(policyinfo.User)},
		"greet":       {PlaceholderReads: reads(policyinfo.User)},
		"health":      {ServesOnlyConstantText: true, NeverRewritesRequest: true},
		"rewrite":     {RewritesPath: true},
	} {
		policyinfo.Register(policyinfo.Entry{
			Name:   name,
			Traits: func(json.RawMessage) policyinfo.Traits { return traits },
		})
	}
}

// parseStep reads a policy or "module", with an optional suffix for a flag or a condition.
func parseStep(word string) resource.Step {
	name, suffix, _ := strings.Cut(word, ":")
	conditions := map[string]string{
		"user": "{http.auth.user.plan} == 'free'", "path": "path('/a')", "header": "{header.X-Tier} == 'a'",
	}
	s := resource.Step{
		Policy:        name,
		When:          conditions[suffix],
		Public:        suffix == "public",
		Guard:         suffix == "guard",
		ServesRefused: suffix == "servesRefused",
	}
	if name == "module" {
		s.Policy = ""
		s.Module = "m"
	}
	return s
}

func TestOrder(t *testing.T) {
	// A case lists the steps of the namespace, the route, the share and the service. want is empty for that order.
	for name, tt := range map[string]struct{ listed, want string }{
		"module":                {"| module | | key", "key module"},
		"condition":             {"| other other:user cache | | key", "other key other:user cache"},
		"options":               {"| greet | | key", "key greet"},
		"service keeps order":   {"| module | | other key cache", "other key module cache"},
		"last login":            {"| module | | key module:guard cache", "key module:guard module cache"},
		"optional login":        {"| module | | optional", "optional module"},
		"no login":              {"| module | | ip", ""},
		"namespace":             {"module other:user | cors | | key", ""},
		"public":                {"| module:public | | key", ""},
		"servesRefused":         {"| module:servesRefused | | key", ""},
		"quota":                 {"| quota | | key", ""},
		"same login first":      {"key | module | | key", ""},
		"other login first":     {"jwt | module | | key", "jwt key module"},
		"condition has a user":  {"jwt | other:user | | key", ""},
		"user may be anonymous": {"optional | other:user | | key", "optional key other:user"},

		"protection of the login": {"| module cors ip:path limit | | key", "cors ip:path limit key module"},
		"module may feed them":    {"| module ip:header headerLimit | | key", "key module ip:header headerLimit"},
		"limits after a login":    {"| module jwt limit ipLimit | | key", "ipLimit key module jwt limit"},
		"public after a module":   {"| module module:public health | | key", "module:public health key module"},
		"public after a guard":    {"| module:guard other:public | | key", "key module:guard other:public"},

		"login of a share":  {"| module | key cache | other", "key module cache other"},
		"module of a share": {"| cors | module | key", "cors key module"},
		"two logins":        {"| module | jwt | key", "jwt key module"},

		"rewrite stays behind":    {"| module | | rewrite key cache", "key module rewrite cache"},
		"public rewrite":          {"| module | | rewrite:public key", "rewrite:public key module"},
		"guard needs the rewrite": {"| module | | rewrite module:guard", ""},
	} {
		t.Run(name, func(t *testing.T) {
			var lists [4][]resource.Step
			var words []string
			for i, list := range strings.Split(tt.listed, "|") {
				for word := range strings.FieldsSeq(list) {
					lists[i] = append(lists[i], parseStep(word))
					words = append(words, word)
				}
			}

			order := Of(lists[0], lists[1], lists[2], lists[3])
			Apply(order, words)
			if (order == nil) != (tt.want == "") || (order != nil && !slices.Equal(words, strings.Fields(tt.want))) {
				t.Errorf("got %v (order %v), want %q", words, order, tt.want)
			}
		})
	}
}
