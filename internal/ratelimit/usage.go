package ratelimit

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
)

// The LLM tokens of a consumer are counted by model, in counters for the calendar month. The keys of counters are
// hashes, so the nodes also share the names of each namespace's models.

// ModelUsage is a consumer's tokens for one model, in a month in UTC.
type ModelUsage struct {
	Model string `json:"model"`
	// Input includes Cached.
	Input  int64 `json:"input"`
	Cached int64 `json:"cached"`
	Output int64 `json:"output"`
}

const (
	// OtherModels stands for the models of a namespace beyond maxModels.
	OtherModels = "(other)"
	maxModels   = 200
	// A model's name expires after nameLife, and is renewed by a use when at most nameRenewal (a month and a margin) is
	// left. Like its counters, an expired name is kept for another month.
	nameLife, nameRenewal = 40 * 24 * time.Hour, 33 * 24 * time.Hour
)

// modelNames has the expiry of each model's name, by the key of its namespace.
type modelNames struct {
	mu      sync.Mutex
	expires map[Key]map[string]int64

	hasUnjournaled atomic.Bool // whether this node has added or renewed a name since it last wrote to the journal
}

// Months returns the calendar of the usage by model.
func Months() *Calendar {
	months, _ := LoadCalendar("month", "") // UTC always loads
	return months
}

func usageKey(namespace, consumer, model, kind string) Key {
	return NewKey("usage", namespace, consumer, model, kind)
}

// chargeClaims returns the requests to the limiter that add the counts of u, except for those that are zero.
func (u ModelUsage) chargeClaims(namespace, consumer string) (all []Claim) {
	counts := [...]int64{u.Input, u.Cached, u.Output}
	for i, kind := range [...]string{"input", "cached", "output"} {
		if counts[i] > 0 {
			all = append(all, Claim{
				Key:  usageKey(namespace, consumer, u.Model, kind),
				Rule: Months().Rule(MaxLimit),
				Pool: UserPool,
				Mode: ModeCharge,
				Cost: int(counts[i]),
			})
		}
	}
	return all
}

// AddUsage adds to a consumer's tokens. Each count is at most [MaxLimit].
func (l *Limiter) AddUsage(namespace, consumer string, u ModelUsage) {
	u.Model = l.registerModel(NewKey("models", namespace), u.Model)
	for _, claim := range u.chargeClaims(namespace, consumer) {
		l.Decide(&claim)
	}
}

// ModelEntry returns the entry for the tokens of a model.
func ModelEntry(namespace string, account Account, plan, model string) Entry {
	item := Item{Model: model, Window: "month", Count: "tokens"}
	return Entry{Namespace: namespace, Account: account, Item: item, Plan: plan, Calendar: Months()}
}

// AddTokens adds to the total of a [ModelEntry], and for a consumer also to the counts of [Limiter.Usage].
func (l *Limiter) AddTokens(e Entry, a Amounts) {
	e.Model = l.registerModel(NewKey("models", e.Namespace), e.Model)
	l.AddTotal(e, a)
	if e.Consumer != "" {
		usage := ModelUsage{Model: e.Model, Input: a.Input, Cached: a.Cached, Output: a.Output}
		l.AddUsage(e.Namespace, e.Consumer, usage)
	}
}

// Models returns the sorted names of the models that a namespace may have used in this month or the last.
func (l *Limiter) Models(namespace string) []string {
	l.models.mu.Lock()
	defer l.models.mu.Unlock()
	return slices.Sorted(maps.Keys(l.models.expires[NewKey("models", namespace)]))
}

// UsageIn lists a consumer's tokens in a month, for those of some models that it has used.
func (l *Limiter) UsageIn(month Period, namespace, consumer string, models []string) (all []ModelUsage) {
	for _, model := range models {
		used := func(kind string) int64 { return l.Used(usageKey(namespace, consumer, model, kind), month) }
		if input, output := used("input"), used("output"); input+output > 0 {
			all = append(all, ModelUsage{Model: model, Input: input, Cached: used("cached"), Output: output})
		}
	}
	return all
}

// Usage lists a consumer's tokens by model in this month. With reset, it clears them instead, and returns nil.
func (l *Limiter) Usage(namespace, consumer string, reset bool) []ModelUsage {
	const previous = false
	all := l.UsageIn(Months().Period(clock.Now(), previous), namespace, consumer, l.Models(namespace))
	if !reset {
		return all
	}
	for _, u := range all {
		for _, claim := range u.chargeClaims(namespace, consumer) {
			l.Reset(&claim)
		}
	}
	return nil
}

// pruneModelNames drops the names that no counter needs, and returns how many have not expired.
func pruneModelNames(names map[string]int64, now int64) (live int) {
	for name, expires := range names {
		if expires > now {
			live++
		} else if expires+int64(MaxWindow) <= now {
			delete(names, name)
		}
	}
	return live
}

// registerModel records that a model is in use, also on the other nodes, and returns the name under which it is
// counted.
func (l *Limiter) registerModel(namespace Key, name string) string {
	now := l.now()
	l.models.mu.Lock()
	known := l.models.expires[namespace]
	if known[name] <= now && pruneModelNames(known, now) >= maxModels { // a new name, and no room for it
		name = OtherModels
	}
	needsNoRenewal := known[name] > now+int64(nameRenewal)
	l.models.mu.Unlock()

	if !needsNoRenewal {
		p := position{step: name, expires: now + int64(nameLife)}
		l.addModel(namespace, p)
		l.models.hasUnjournaled.Store(true)
		l.broadcast(p.appendTo(newMessage(kindModels, l.processID), namespace))
	}
	return name
}

// addModel stores a model's name, or extends its expiry. The name is in p.step, because messages encode names in the
// same way as positions.
func (l *Limiter) addModel(namespace Key, p position) {
	m := &l.models
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.expires == nil {
		m.expires = map[Key]map[string]int64{}
	}
	if m.expires[namespace] == nil {
		m.expires[namespace] = map[string]int64{}
	}
	m.expires[namespace][p.step] = max(m.expires[namespace][p.step], p.expires)
}

// modelMessages encodes the names, in one message for each namespace.
func (l *Limiter) modelMessages() (messages [][]byte) {
	now := l.now()
	l.models.mu.Lock()
	defer l.models.mu.Unlock()
	for namespace, names := range l.models.expires {
		pruneModelNames(names, now)
		if len(names) == 0 {
			delete(l.models.expires, namespace)
			continue
		}

		message := newMessage(kindModels, l.processID)
		for name, expires := range names {
			message = position{step: name, expires: expires}.appendTo(message, namespace)
		}
		messages = append(messages, message)
	}
	return messages
}

// Quota is a consumer's use of a limit.
type Quota struct {
	// Name is the option name.
	Name string `json:"name,omitempty"`
	// Of lists the resources that have the limit, as in "route orders".
	Of []string `json:"of"`
	// When is the condition of a limit without a name.
	When string `json:"when,omitempty"`
	// Window is a duration or a calendar period.
	Window string `json:"window"`
	// Timezone is that of a calendar period, if it is not UTC.
	Timezone string `json:"timezone,omitempty"`
	// Count is "tokens", "cost", or empty for requests. The amounts of a cost are in millionths.
	Count string `json:"count,omitempty"`
	// Limit is that of the consumer's plan.
	Limit int `json:"limit,omitempty"`
	// Unlimited replaces Limit and Remaining if the plan has no limit.
	Unlimited bool `json:"unlimited,omitempty"`
	// Used is the count in the window. It can exceed the limit.
	Used int64 `json:"used"`
	// Remaining is what is left of the limit.
	Remaining *int64 `json:"remaining,omitempty"`
	// Reset is when Remaining next increases. It is zero for an unused sliding window.
	Reset time.Time `json:"reset,omitzero"`
}
