package rollouts

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/cli/plan"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// withoutHosts replaces each list of the plan's hosts in the message of a warning with "<hosts>", because hosts differ
// between environments. The placeholder keeps the result from equaling a message that has named no host.
func (d *deployment) withoutHosts(message string) string {
	var quoted []string
	for _, host := range hostsOf(d.plan) {
		if strings.Contains(message, host) {
			quoted = append(quoted, regexp.QuoteMeta(host))
		}
	}
	if quoted == nil {
		return message
	}

	// The preceding word distinguishes a host from a resource of the same name. An example is "on a.test, b.test and 2
	// more".
	host := `(?:` + strings.Join(quoted, "|") + `)`
	list := regexp.MustCompile(`\b(on|hosts?|patterns?) ` + host + `(?:, ` + host + `)*(?: and \d+ more)?([ ,:;]|$)`)
	return list.ReplaceAllString(message, "$1 <hosts>$2")
}

// hostsOf returns the hosts that the routes and domains of a plan have, or have had.
func hostsOf(p *plan.Plan) []string {
	var hosts []string
	for i, op := range p.Ops {
		switch object := op.Put.(type) {
		case *resource.Route:
			hosts = append(hosts, object.Hosts...)
		case *resource.Domain:
			hosts = append(hosts, object.Patterns...)
		}

		for _, f := range p.Effects.PerOperation[i].Fields { // the fields that the operation changes
			var before []string
			if (f.Field == "hosts" || f.Field == "patterns") && json.Unmarshal(f.Old, &before) == nil {
				hosts = append(hosts, before...)
			}
		}
	}

	slices.Sort(hosts)
	return slices.Compact(hosts)
}
