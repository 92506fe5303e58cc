package llm

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

const (
	maxEntries     = 10 // for each model name
	maxListedNames = 20 // in the message about an unknown model
)

// Entry is a model of a service.
type Entry struct {
	Service       string          `json:"service,omitempty"`
	Model         string          `json:"model,omitempty"`
	StreamOptions *bool           `json:"stream_options,omitempty"`
	Price         json.RawMessage `json:"price,omitempty"`

	price         *price // nil without Price
	unknownMember string // the name of a member that an entry does not have, or ""
}

// UnmarshalJSON implements [json.Unmarshaler]. It leaves it to Provision to report unknown members, because only that
// knows the entry's path.
func (e *Entry) UnmarshalJSON(data []byte) error {
	type fields Entry
	var members map[string]json.RawMessage
	membersErr := json.Unmarshal(data, &members)
	fieldsErr := json.Unmarshal(data, (*fields)(e))
	for name := range members {
		if !slices.Contains([]string{"service", "model", "price", "stream_options"}, name) {
			e.unknownMember = max(e.unknownMember, name) // max makes the choice independent of the map's order
		}
	}
	return cmp.Or(membersErr, fieldsErr)
}

// prepare validates an entry and fills in its defaults. field is its path in messages, and name is what clients call
// its model.
func (e *Entry) prepare(field, name string) (err error) {
	if e.unknownMember != "" {
		return policy.OptionError(
			field, "has the unknown member %.50q: an entry has service, model, price and stream_options",
			e.unknownMember,
		)
	}

	e.Model = cmp.Or(e.Model, name)
	if !isValidModelName(e.Model) {
		return policy.OptionError(field+".model", "must be %s", modelSyntax)
	}

	if e.Price != nil {
		e.price, err = parsePrice(field+".price", e.Price)
	}
	return err
}

// Provision implements [caddy.Provisioner]. It validates the models and their entries, and fills in defaults.
func (l *LLM) Provision(ctx caddy.Context) error {
	l.MaxBody = cmp.Or(l.MaxBody, defaultMaxBody)
	if l.MaxBody < 0 {
		return policy.OptionError("max_body", "must not be negative")
	}
	if l.Models != nil && len(l.Models) == 0 {
		return policy.OptionError("models", "must have a model: remove it to allow any")
	}

	names := slices.Sorted(maps.Keys(l.Models))
	for _, name := range names {
		if err := l.prepareModel(name); err != nil {
			return err
		}
	}

	l.eventReporter = request.NewEventReporter(ctx, l.env.Site, l.env.Values)

	if len(names) > maxListedNames {
		names = append(names[:maxListedNames], "…")
	}
	l.modelNamesForErrors = strings.Join(names, ", ")
	l.health.entries = map[entryKey]failures{}
	return nil
}

// prepareModel validates a name in l.Models and prepares its entries. It adds them to l.entries and l.pricedEntries.
func (l *LLM) prepareModel(name string) error {
	entries := l.Models[name]
	if !isValidModelName(name) {
		return policy.OptionError("models", "has the name %.50q, which must be %s", name, modelSyntax)
	}
	if len(entries) == 0 || len(entries) > maxEntries {
		return policy.OptionError(
			"models."+name,
			"must be a list of 1 to %d entries: write [{}] to allow the model unchanged",
			maxEntries,
		)
	}

	for i := range entries {
		if err := entries[i].prepare(fmt.Sprintf("models.%s[%d]", name, i), name); err != nil {
			return err
		}
		if entries[i].price != nil {
			l.pricedEntries = append(l.pricedEntries, entries[i])
		}
	}
	l.entries = append(l.entries, entries...)
	return nil
}

// AdjustTraits implements [policy.TraitsAdjuster].
func (l *LLM) AdjustTraits(t *policy.Traits) {
	hasNewPrice := func(e Entry) bool { return gjson.GetBytes(e.Price, halfDayWritePrice).Exists() }
	for _, entries := range l.Models {
		if slices.ContainsFunc(entries, hasNewPrice) {
			t.Level = 23
		}
	}
}

// Lint implements [policy.Linter].
func (l *LLM) Lint(where policy.LintContext) []string { return l.Findings(where).Messages() }

// Findings returns the warnings of Lint with their rules.
func (l *LLM) Findings(policy.LintContext) lint.Findings {
	return lint.LLMModels(slices.Sorted(maps.Keys(l.Models)))
}
