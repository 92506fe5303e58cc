package upstream

import (
	"context"
	"slices"
	"time"
)

// A Picker chooses one of the eligible targets, or returns nil if none of them is available.
type Picker func(eligible []*Target) *Target

// Next selects the target of the next attempt by round robin.
func (x *Exchange) Next(ctx context.Context) *Target {
	switch {
	case x.Unbalanced(ctx) != nil:
	case x.untroubled():
		x.take(x.targets[x.turn%len(x.targets)])
	case x.Select(ctx, x.roundRobin) == nil && x.target == nil:
		x.take(x.targets[0])
	}
	return x.target
}

// Unbalanced selects the target of an attempt that no load balancing and no health check applies to: a script has
// chosen a foreign URL, or the result is known already (see [Exchange.Intercept]). Otherwise it returns nil.
func (x *Exchange) Unbalanced(ctx context.Context) *Target {
	switch {
	case x.retry.fallingBack():
		x.take(x.retry.held.target)
	case x.overdue():
		x.take(x.target)
	case x.targets[0].Transport.Scripted:
		x.pause(ctx)
		x.take(x.targets[0])
	default:
		return nil
	}
	return x.target
}

// Select selects the target of the next attempt. It offers pick the best targets first, and skipped ones last. It
// returns nil if none is left.
func (x *Exchange) Select(ctx context.Context, pick Picker) *Target {
	t := x.choose(pick)
	if t != nil {
		x.pause(ctx)
	}
	return x.take(t)
}

func (x *Exchange) choose(pick Picker) *Target {
	if x.untroubled() {
		return pick(x.targets)
	}
	now := time.Now()
	ranks := make([]int, len(x.targets))
	for i, t := range x.targets {
		ranks[i] = x.rank(t, now)
	}
	for best := slices.Min(ranks); best != excluded; best = slices.Min(ranks) {
		var eligible []*Target
		for i, t := range x.targets {
			if ranks[i] == best {
				eligible = append(eligible, t)
			}
		}
		t := pick(eligible)
		switch {
		case t == nil:
			for i := range ranks {
				if ranks[i] == best {
					ranks[i] = excluded
				}
			}
		case best&rankSkipped != 0 || !t.skipped():
			return t
		case t.health.claim(now):
			x.probe = t.health
			return t
		default: // another request has just become the probe
			ranks[slices.Index(x.targets, t)] |= rankSkipped
		}
	}
	return nil
}

// A rank orders targets; the lowest is best. Its low 16 bits are the priority of an SRV record.
const (
	rankSkipped = 1 << 16
	rankTried   = 1 << 17 // for each failed attempt of this request
	excluded    = 1 << 30
)

func (x *Exchange) rank(t *Target, now time.Time) int {
	if x.excludes(t) {
		return excluded
	}
	rank := t.priority
	if t.skipped() && !t.health.due(now) {
		rank |= rankSkipped
	}
	if x.Proxied() == nil { // a selection policy may want to stick to its choice
		for _, tried := range x.tried {
			if tried == t {
				rank += rankTried
			}
		}
	}
	return rank
}

// excludes reports whether this request must not go to t again.
func (x *Exchange) excludes(t *Target) bool {
	return slices.Contains(x.dead, t.Dial) || x.retry != nil && slices.Contains(x.retry.responded, t)
}

// hasNext reports whether any target is left for this request.
func (x *Exchange) hasNext() bool {
	return slices.ContainsFunc(x.targets, func(t *Target) bool { return !x.excludes(t) })
}

// untroubled reports whether this is the first attempt, and all targets are equally good.
func (x *Exchange) untroubled() bool {
	if x.target != nil {
		return false
	}
	for _, t := range x.targets {
		if t.priority != 0 || t.skipped() {
			return false
		}
	}
	return true
}

// roundRobin takes turns among the eligible targets, so that those of a skipped one are spread evenly. A retry goes
// to the target after the one that failed.
func (x *Exchange) roundRobin(eligible []*Target) *Target {
	if x.target == nil {
		return eligible[x.turn%len(eligible)]
	}
	return eligible[max(0, slices.IndexFunc(eligible, func(t *Target) bool { return t.Index > x.target.Index }))]
}

// take makes the next attempt go to t, unless t is nil.
func (x *Exchange) take(t *Target) *Target {
	if t != nil {
		x.target, x.Attempts.target = t, t
	}
	return t
}

// pause waits for the service's retryTimeout between two attempts, but not beyond totalTimeout or the client's patience.
func (x *Exchange) pause(ctx context.Context) {
	pause := time.Duration(x.Service.Resource.RetryTimeout)
	if x.target == nil || pause <= 0 || x.overrides.Retries {
		return
	}
	if !x.deadline.IsZero() {
		pause = min(pause, time.Until(x.deadline))
	}
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// Target is where the current attempt goes.
func (x *Exchange) Target() *Target { return x.target }

// Scripted reports whether a script has chosen the targets, in place of a selection policy.
func (x *Exchange) Scripted() bool { return x.scripted }
