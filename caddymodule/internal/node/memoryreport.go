package node

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

const (
	// memoryTask is the task of the events about shortages.
	memoryTask = "memory"
	// memoryLogPause is the least time between two log entries with the same message. An overload can end and begin
	// again every few seconds.
	memoryLogPause = 30 * time.Second
	// maxNamedOwners is how many modules or steps are named for memory that was freed.
	maxNamedOwners = 5

	memoryRemedy = "give the node more memory, or reduce what its modules and steps keep"
)

// Log messages.
const (
	msgShort        = "the node is short of memory; it frees caches and VMs, and may refuse work"
	msgFreedCaches  = "dropped cached responses or rate limit counters to free memory"
	msgFreedLittle  = "replaced the VMs of modules to free memory"
	msgFreedMuch    = "replacing the VMs of modules freed much memory; check what their variables keep"
	msgEnoughMemory = "the node has enough memory again"
)

// memoryReporter tells the operator about shortages of memory, in the log and as events.
type memoryReporter struct {
	events *event.Log
	logger func() *zap.Logger // the entries of this logger must not become events by themselves

	mu         sync.Mutex
	current    *shortage            // nil while memory is enough
	pastTime   time.Duration        // the duration of all shortages that have ended
	lastLogged map[string]time.Time // by message
}

// shortage is what is known about a shortage that has not ended.
type shortage struct {
	began     time.Time
	reading   memory.Reading
	largest   []memory.Holding
	freedMuch string // says which modules last gave back much, or is empty
	wasLogged bool
}

// observer returns the functions that the memory signal calls.
func (p *memoryReporter) observer() *memory.Observer {
	return &memory.Observer{Short: p.reportShort, Freed: p.reportFreed, Ended: p.reportEnd}
}

// reportShort reports a shortage that begins or goes on.
func (p *memoryReporter) reportShort(r memory.Reading, largest []memory.Holding) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.current == nil {
		p.current = &shortage{began: time.Now()}
	}
	p.current.reading = r
	p.current.largest = largest
	p.recordShortage()

	if !p.isDue(msgShort) {
		return
	}
	p.current.wasLogged = true
	p.log(zap.WarnLevel, msgShort,
		zap.String("used", humanize.IBytes(p.current.used())),
		zap.String("limit", humanize.IBytes(r.Limit)),
		zap.Strings("largest", describeHoldings(largest)),
		zap.String("remedy", memoryRemedy),
	)
}

// reportFreed reports what freeing caches or VMs has given back. Nothing else shows the size of a module's variables.
func (p *memoryReporter) reportFreed(owners []memory.Owner, bytes uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.current == nil { // the shortage was reported to a node that this one has replaced
		return
	}
	names := describeOwners(owners)
	size := humanize.IBytes(bytes)

	level := zap.InfoLevel
	message := msgFreedLittle
	switch {
	case owners[0].Module == "": // caches and VMs are never freed together
		message = msgFreedCaches
	case bytes >= p.current.reading.Allowance():
		level = zap.WarnLevel
		message = msgFreedMuch

		p.current.freedMuch = fmt.Sprintf("replacing the VMs of %s freed %s", names, size)
		p.recordShortage()

		// Freeing that much often ends the shortage, so a warning keeps the names among the events.
		p.events.Warn(event.Subject{Task: memoryTask}, "VMs held much memory, and were replaced", names)
	}

	if p.isDue(message) {
		p.log(level, message, zap.String("of", names), zap.String("freed", size))
	}
}

// reportEnd reports that a shortage is over.
func (p *memoryReporter) reportEnd() {
	p.mu.Lock()
	defer p.mu.Unlock()

	ended := p.current
	if ended == nil {
		return
	}
	lasted := time.Since(ended.began)
	p.current = nil
	p.pastTime += lasted

	p.events.RecordResult(event.Subject{Task: memoryTask}, nil, nil)
	if ended.wasLogged {
		p.log(zap.InfoLevel, msgEnoughMemory, zap.Duration("after", lasted.Round(time.Second)))
	}
}

// shortTime returns for how long memory has been short in all.
func (p *memoryReporter) shortTime() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.current == nil {
		return p.pastTime
	}
	return p.pastTime + time.Since(p.current.began)
}

// recordShortage makes the task fail, or updates its message. p.mu must be held.
func (p *memoryReporter) recordShortage() {
	p.events.RecordResult(event.Subject{Task: memoryTask}, errors.New(p.current.String()), nil)
}

// isDue reports whether a message may be logged again. p.mu must be held.
func (p *memoryReporter) isDue(message string) bool {
	return time.Since(p.lastLogged[message]) >= memoryLogPause
}

// log writes an entry, and notes the time for [memoryReporter.isDue]. p.mu must be held.
func (p *memoryReporter) log(level zapcore.Level, message string, fields ...zap.Field) {
	if p.lastLogged == nil {
		p.lastLogged = map[string]time.Time{}
	}
	p.lastLogged[message] = time.Now()

	p.logger().Named("memory").Log(level, message, fields...)
}

// used returns the figure that has made memory short.
func (s *shortage) used() uint64 {
	if s.reading.Level() == memory.Exhausted { // garbage alone can cause this level
		return max(s.reading.Used, s.reading.Occupied)
	}
	return s.reading.Used
}

// String returns the message of the event. The list comes last, because a long message is truncated.
func (s *shortage) String() string {
	text := fmt.Sprintf("%v: it uses %s of %s",
		memory.ErrShort, humanize.IBytes(s.used()), humanize.IBytes(s.reading.Limit))

	if s.freedMuch != "" {
		text += "; " + s.freedMuch
	}
	if len(s.largest) > 0 {
		text += "; largest: " + strings.Join(describeHoldings(s.largest), ", ")
	}
	return text
}

// describeHoldings returns texts such as "module default/shop (12 MiB)".
func describeHoldings(holdings []memory.Holding) []string {
	texts := make([]string, len(holdings))
	for i, h := range holdings {
		texts[i] = fmt.Sprintf("%s (%s)", describeOwner(h.Owner), humanize.IBytes(h.Bytes))
	}
	return texts
}

// describeOwners lists the first distinct owners.
func describeOwners(owners []memory.Owner) string {
	var names []string
	for _, owner := range owners {
		if name := describeOwner(owner); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}

	if more := len(names) - maxNamedOwners; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamedOwners], ", "), more)
	}
	return strings.Join(names, ", ")
}

// describeOwner returns a text such as "module default/shop" or "step llm of route default/chat".
func describeOwner(o memory.Owner) string {
	if o.IsCrowd {
		return "requests in progress"
	}

	qualified := func(name string) string {
		if o.Namespace == "" { // it belongs to a site
			return name
		}
		return o.Namespace + "/" + name
	}

	var parts []string
	if o.Module != "" {
		parts = append(parts, "module "+qualified(o.Module))
	}
	if o.Policy != "" {
		parts = append(parts, "step "+o.Policy)
	}
	if o.Route != "" {
		parts = append(parts, "route "+qualified(o.Route))
	}
	return cmp.Or(strings.Join(parts, " of "), "others")
}
