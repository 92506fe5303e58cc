package resource

import (
	"encoding/json"
	"errors"
)

var consumerKind = Kind{
	Name: "consumer", Plural: "consumers", Scope: InNamespace, MaxBody: defaultMaxBody,
	Help: "An API client, such as a customer, partner or application, that the key-auth policy identifies by its keys.",
	New:  func() Object { return new(Consumer) },
	Examples: map[string][]string{
		"create": {`ada plan=gold data:='{"customer":42}'`},
		"set":    {"ada plan=free", "ada suspended=true"},
	},
	Stage: StageBulk, AlwaysCopiedToTestRuns: true,
}

// maxConsumerData bounds the data of a consumer, in bytes of compact JSON. Nodes keep it in memory.
const maxConsumerData = 16 << 10

// Consumer is a client of an API. Its fields are described by their help tags.
type Consumer struct {
	Name      string          `json:"name" dgate:"required" help:"Name of the consumer, available as {http.auth.user.id}."`
	Namespace string          `json:"namespace" dgate:"default=default" help:"Namespace of the consumer."`
	Plan      string          `json:"plan,omitempty" help:"Plan or tier, such as free or gold, for use in policies and metrics."`
	Suspended bool            `json:"suspended,omitempty" help:"Respond with 403 to all keys of the consumer. Its keys and usage are kept. A PUT without this field keeps its value."`
	Data      json.RawMessage `json:"data,omitempty" dgate:"quiet" help:"Any JSON that modules read in ctx.consumer, up to 16 KiB."`
	Tags      []string        `json:"tags,omitempty" help:"Free-form labels, visible to modules and policies."`
	Meta      `json:"-"`
}

// Key implements [Object].
func (c *Consumer) Key() Key { return Key{Kind: "consumer", Namespace: c.Namespace, Name: c.Name} }

// SetKey implements [Object].
func (c *Consumer) SetKey(k Key) { c.Namespace, c.Name = k.Namespace, k.Name }

// Validate implements [Object].
func (c *Consumer) Validate() error {
	c.Tags = withoutDuplicates(c.Tags)
	errs := checkNameNamespaceAndTags(c.Name, c.Namespace, c.Tags)
	if c.Plan != "" {
		errs = append(errs, checkName("plan", c.Plan))
	}
	return errors.Join(append(errs, normalizeOptionalJSON("data", &c.Data, maxConsumerData)...)...)
}

// References implements [Object].
func (c *Consumer) References() []Reference { return []Reference{namespaceRef(c.Namespace)} }
