package check

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// userFieldsByPolicy has the placeholders {http.auth.user.*} of the policies that set a fixed list. Other logins set
// one for each claim.
var userFieldsByPolicy = map[string][]string{
	"key-auth":           {"id", "plan", "tags", "key"},
	policyinfo.BasicAuth: {"id", "sub"},
}

// unsetLimitKeyCaveat names the placeholders of the user by which a route's limits count, although none of its steps
// sets them, or returns "". Changes get no such warning, because a login on Caddy's site may set them.
func (c traitCache) unsetLimitKeyCaveat(steps []resource.Step) string {
	var caveats []string
	for _, limit := range steps {
		if limit.Policy != "rate-limit" && limit.Policy != "concurrency" {
			continue
		}

		by := gjson.Get(limit.OptionsText(), "by").Str
		for _, placeholder := range policyinfo.ReadsOf(by).Placeholders {
			// Counting by id is the default, which is meant to count anonymous clients by address.
			field, isOfUser := strings.CutPrefix(placeholder, policyinfo.UserPrefix)
			if !isOfUser || field == "id" {
				continue
			}

			maySet := func(step resource.Step) bool { return c.maySetUserField(step, field) }
			if !slices.ContainsFunc(steps, maySet) {
				caveats = append(caveats, describeUnsetLimitKey(limit.Policy, by, "{"+placeholder+"}"))
			}
		}
	}
	return joinCaveats(caveats...)
}

// maySetUserField reports whether a step may set the placeholder {http.auth.user.<field>}.
func (c traitCache) maySetUserField(step resource.Step, field string) bool {
	if step.Module != "" { // only the policy authenticate lets a module name the user
		return false
	}
	if fields, ok := userFieldsByPolicy[step.Policy]; ok {
		return slices.Contains(fields, field)
	}

	switch step.Policy {
	case "auth":
		return c.anyMethodMaySetUserField(step, field)
	case "caddy": // a plugin's login is declared as a guard, and map names the placeholder that it sets
		return step.Guard || strings.Contains(step.OptionsText(), policyinfo.UserPrefix+field)
	}

	traits := c.traitsOf(asRouterGuard(step))
	mayBePluginLogin := !traits.HasPhase && traits.Guard != policyinfo.NoGuard
	return traits.IdentifiesClients || mayBePluginLogin
}

// anyMethodMaySetUserField is maySetUserField for the methods that a step of the policy auth lists.
func (c traitCache) anyMethodMaySetUserField(step resource.Step, field string) bool {
	for _, method := range gjson.Get(step.OptionsText(), "any").Array() {
		for policy, options := range method.Map() {
			if c.maySetUserField(resource.Step{Policy: policy, Options: []byte(options.Raw)}, field) {
				return true
			}
		}
	}
	return false
}

func describeUnsetLimitKey(policy, by, placeholder string) string {
	result := "ignores it"
	if by == placeholder {
		result = "counts by address"
	}
	return fmt.Sprintf("no step sets %s, so %s %s, unless a login on the site sets it", placeholder, policy, result)
}
