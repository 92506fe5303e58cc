// Package lint has the rules behind all warnings, with one file for each family of rules. A warning is a [Finding]: it
// is about something that is valid, but probably not intended.
//
// The warnings that follow from a resource and its steps are computed here, from plain values, so that dgate-cli can
// link this package. Analyses that need the routing table, the store, the compiler or a foreign file are in those
// packages, and report with the rules that are defined here.
//
// strict.go has --strict and --accept, and defects.go the findings that refuse a change. To find a rule, search for its
// name, such as "guard-bypass". The families whose file names do not say it all:
//
//   - audience.go: the applications whose tokens a jwt step accepts
//   - auth.go: the other options of authentication policies, such as issuers, login paths and claims
//   - identity.go: forgeable identities, and steps or modules that act before a guard or authentication
//   - exposure.go: guards that are removed, weakened or can be bypassed, and denyByDefault
//   - credentials.go: guessable, expired or revived credentials, and missing secrets
//   - steps.go: the order of steps, repeated steps and bypassed caches
//   - options.go: values in any policy's options, such as empty lists and address ranges
//   - policies.go: addresses that are both allowed and denied, and the directives of the policy caddy
//   - redirect.go and rewrite.go: references to parameters that would be sent literally
//   - limits.go: the keys of limits, quotas and plans
//   - headers.go: request headers that Caddy drops, and placeholders in literal values
//   - sites.go: the Caddyfile's sites around DGate
//   - changes.go: edits of a node's files, rehearsals, canaries, undos and backups
//   - drift.go: manual changes to resources that come from files
//   - projects.go: pruning, adopting, skipped files and mixed editions
//   - environments.go: applying the same files to several namespaces
//   - imports.go: imports from OpenAPI and Kong
//   - input.go: flags, parameters and fields that have no effect
//
// To add a rule, call define in the file of its family and run go generate.
//
// The values of deploy --accept end with a digest of the message. After a rewording, deploy stops and prints the new
// value. docs/pipeline.md shows the digest of guard-weakened.
package lint

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Rule is the name of a kind of warning. Users write it in their pipelines, so it never changes.
type Rule string

// Doc explains a rule in the reference. Its texts are Markdown.
type Doc struct {
	Rule      Rule
	Risk, Fix string
}

var docsByRule = map[Rule]Doc{}

// define registers a rule for the reference. risk says what goes wrong, and fix what to do about it.
func define(name Rule, risk, fix string) Rule {
	if _, taken := docsByRule[name]; taken {
		panic("lint: two rules are named " + name)
	}
	docsByRule[name] = Doc{Rule: name, Risk: risk, Fix: fix}
	return name
}

// Docs returns the explanations of all rules, sorted by name.
func Docs() []Doc {
	return slices.SortedFunc(maps.Values(docsByRule), func(a, b Doc) int { return cmp.Compare(a.Rule, b.Rule) })
}

// Finding is one warning.
type Finding struct {
	Rule Rule `json:"rule"`
	// Resource is missing if the finding is about a whole change, a file or a command.
	Resource Resource `json:"resource,omitzero"`
	// Field is a path within the resource, such as use[0].cors.origins. It is empty for the resource as a whole.
	Field string `json:"field,omitempty"`
	// Message can be read without the other fields.
	Message string `json:"message"`
	// Old is set in the plan of an unattended deployment if the live configuration has the same finding.
	Old bool `json:"old,omitempty"`
}

// Resource is a [resource.Key] as the admin API shows it.
type Resource struct {
	Kind      string `json:"kind"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name"`
}

// String returns the resource as --accept takes it, such as route/default/orders.
func (r Resource) String() string {
	if r.Namespace == "" {
		return r.Kind + "/" + r.Name
	}
	return r.Kind + "/" + r.Namespace + "/" + r.Name
}

// String returns the message, followed by the rule of a warning in brackets.
func (f Finding) String() string {
	if f.Rule == "" || f.IsDefect() {
		return text.Printable(f.Message)
	}
	return text.Printable(f.Message) + " [" + string(f.Rule) + "]"
}

// New returns a finding that is about no single resource.
func (r Rule) New(format string, args ...any) Finding {
	return Finding{Rule: r, Message: fmt.Sprintf(format, args...)}
}

// At returns a finding about a field of a resource. The message must name the resource itself.
func (r Rule) At(key resource.Key, field, format string, args ...any) Finding {
	return Finding{Rule: r, Resource: Resource(key), Field: field, Message: fmt.Sprintf(format, args...)}
}

// Findings is a list of warnings, in the order in which they are shown.
type Findings []Finding

// Add appends a finding about a field. The caller can later attach it to a parent field with [Findings.UnderField], and
// to a resource with [Findings.AttributedTo].
func (fs *Findings) Add(rule Rule, field, format string, args ...any) {
	*fs = append(*fs, rule.At(resource.Key{}, field, format, args...))
}

// addIf calls [Findings.Add] if condition is true.
func (fs *Findings) addIf(condition bool, rule Rule, field, format string, args ...any) {
	if condition {
		fs.Add(rule, field, format, args...)
	}
}

// UnderField returns a copy of the findings, with parent in front of their fields, and prefix in front of their
// messages.
func (fs Findings) UnderField(parent, prefix string) Findings {
	moved := slices.Clone(fs)
	for i, f := range moved {
		moved[i].Field = strings.Trim(parent+"."+f.Field, ".")
		moved[i].Message = prefix + f.Message
	}
	return moved
}

// AttributedTo returns a copy of the findings that is attributed to a resource. Each message then begins like "route
// orders: ". A finding about an inherited step keeps the resource that lists the step.
func (fs Findings) AttributedTo(key resource.Key) Findings {
	named := fs.UnderField("", key.Kind+" "+key.Name+": ")
	for i := range named {
		named[i].Resource = cmp.Or(named[i].Resource, Resource(key))
	}
	return named
}

// Unique returns the findings without repetitions.
func (fs Findings) Unique() (unique Findings) {
	seen := make(map[Finding]bool, len(fs))
	for _, f := range fs {
		if !seen[f] {
			seen[f] = true
			unique = append(unique, f)
		}
	}
	return unique
}

// Messages returns only the messages, for the interfaces that take no rules.
func (fs Findings) Messages() (messages []string) {
	for _, f := range fs {
		messages = append(messages, f.Message)
	}
	return messages
}

// FromMessages returns findings of one rule, for messages from a source that knows no rules.
func FromMessages(rule Rule, messages []string) (findings Findings) {
	for _, message := range messages {
		findings = append(findings, Finding{Rule: rule, Message: message})
	}
	return findings
}

// itemPath returns the path of an item of a list, such as paths[0].
func itemPath(list string, i int) string { return fmt.Sprintf("%s[%d]", list, i) }
