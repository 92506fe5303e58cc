package ratelimit

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// The tokens of a consumer are counted by model, in counters for the calendar month. Keys are hashes, so the nodes also
// share the names of each namespace's models.

// ModelUsage is a consumer's tokens for one model, in this month in UTC.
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
	// A name is kept for nameLife, and renewed when less than a month and a margin is left.
	nameLife, nameRenewal = 40 * 24 * time.Hour, 33 * 24 * time.Hour
)

// modelNames has the expiry of each model's name, by the key of its namespace.
type modelNames struct {
	mu      sync.Mutex
	expires map[Key]map[string]int64
}

// counts returns the fields of u with the claims of their counters.
func (u *ModelUsage) counts(namespace, consumer string) (fields [3]*int64, claims [3]Claim) {
	month, _ := LoadCalendar("month", "") // UTC always loads
	for i, kind := range [...]string{"input", "cached", "output"} {
		claims[i] = Claim{Key: NewKey("usage", namespace, consumer, u.Model, kind), Rule: month.Rule(MaxLimit), Pool: Users}
	}
	return [...]*int64{&u.Input, &u.Cached, &u.Output}, claims
}

// AddUsage adds to a consumer's tokens. Each count is at most [MaxLimit].
func (l *Limiter) AddUsage(namespace, consumer string, u ModelUsage) {
	u.Model = l.useModel(NewKey("models", namespace), u.Model)
	fields, claims := u.counts(namespace, consumer)
	for i, claim := range claims {
		if claim.Mode, claim.Cost = Charge, int(*fields[i]); claim.Cost > 0 {
			l.Decide(&claim)
		}
	}
}

// Usage lists a consumer's tokens by model. With reset, it clears them first.
func (l *Limiter) Usage(namespace, consumer string, reset bool) (all []ModelUsage) {
	l.models.mu.Lock()
	names := slices.Sorted(maps.Keys(l.models.expires[NewKey("models", namespace)]))
	l.models.mu.Unlock()
	for _, name := range names {
		u := ModelUsage{Model: name}
		fields, claims := u.counts(namespace, consumer)
		for i, claim := range claims {
			claim.Mode = Below
			if *fields[i] = l.Decide(&claim).Used; reset && *fields[i] > 0 {
				l.Reset(&claim)
			}
		}
		if u.Input+u.Output > 0 && !reset {
			all = append(all, u)
		}
	}
	return all
}

// useModel records that a model is in use, and returns the name under which it is counted.
func (l *Limiter) useModel(namespace Key, name string) string {
	now := l.now()
	l.models.mu.Lock()
	known := l.models.expires[namespace]
	if known[name] == 0 {
		if maps.DeleteFunc(known, func(_ string, expires int64) bool { return expires <= now }); len(known) >= maxModels {
			name = OtherModels
		}
	}
	fresh := known[name] > now+int64(nameRenewal)
	l.models.mu.Unlock()
	if !fresh {
		p := position{step: name, expires: now + int64(nameLife)}
		l.addModel(namespace, p)
		l.tellAll(p.append(newMessage(models, l.id), namespace))
	}
	return name
}

// addModel stores a name, which messages encode like a position.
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

// modelMessages encodes the names that have not expired, in one message for each namespace.
func (l *Limiter) modelMessages() (messages [][]byte) {
	now := l.now()
	l.models.mu.Lock()
	defer l.models.mu.Unlock()
	for namespace, names := range l.models.expires {
		if maps.DeleteFunc(names, func(_ string, expires int64) bool { return expires <= now }); len(names) == 0 {
			delete(l.models.expires, namespace)
			continue
		}
		message := newMessage(models, l.id)
		for name, expires := range names {
			message = position{step: name, expires: expires}.append(message, namespace)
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
	// Count is "tokens", or empty for requests.
	Count string `json:"count,omitempty"`
	// Limit is that of the consumer's plan.
	Limit int `json:"limit"`
	// Used is the count in the window. It can exceed the limit.
	Used int64 `json:"used"`
	// Remaining is what is left of the limit.
	Remaining int64 `json:"remaining"`
	// Reset is when Remaining next increases. It is zero for an unused sliding window.
	Reset time.Time `json:"reset,omitzero"`
}
