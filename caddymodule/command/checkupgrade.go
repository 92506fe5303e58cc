package command

import (
	"slices"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// upgradeLevel is the feature level of the release that has made the changes which upgradeFindings reports.
const upgradeLevel = 23

// upgradeFindings names the routes in the backup of an earlier release whose requests get another result in this one.
func upgradeFindings(objs []resource.Object) (findings lint.Findings) {
	stepsOf := map[resource.Key][]resource.Step{}
	for _, obj := range objs {
		if holder, ok := obj.(resource.PolicyHolder); ok {
			stepsOf[obj.Key()] = holder.Steps()
		}
	}

	for _, obj := range objs {
		route, ok := obj.(*resource.Route)
		if !ok {
			continue
		}

		steps := slices.Concat(
			stepsOf[resource.Key{Kind: "namespace", Name: route.Namespace}],
			stepsOf[route.Key()],
			stepsOf[resource.Key{Kind: "service", Namespace: route.Namespace, Name: route.Service}],
		)
		if hasQuotaThatCountedUsers(steps) {
			findings = append(findings, lint.QuotaCountsConsumer.At(route.Key(), "",
				`%s: its calendar quota or budget will count the consumer of the API key instead of each user; `+
					`to keep counting users, set by: "{http.auth.user.id}" before you upgrade, `+
					`which resets the counts of one without a name`, route.Key()))
		}
	}
	return findings
}

// hasQuotaThatCountedUsers reports whether steps verify both an API key and a user, and have a calendar quota without
// the option by that has counted the user. It counted whoever was verified last before it, or else last of all.
func hasQuotaThatCountedUsers(steps []resource.Step) bool {
	if !slices.ContainsFunc(steps, resource.Step.MayVerifyKey) {
		return false
	}

	var hasLogin, isUserLast, hasWaitingQuota bool
	for _, step := range steps {
		switch {
		case step.Traits().IdentifiesClients:
			hasLogin = true
			isUserLast = !step.MayVerifyKey()
		case !isQuotaWithoutBy(step):
		case isUserLast:
			return true
		case !hasLogin:
			hasWaitingQuota = true
		}
	}
	return hasWaitingQuota && isUserLast
}

func isQuotaWithoutBy(step resource.Step) bool {
	options := gjson.ParseBytes(step.Options)
	return step.Policy == "rate-limit" && ratelimit.IsCalendarPeriod(options.Get("window").Str) &&
		options.Get("by").Str == ""
}
