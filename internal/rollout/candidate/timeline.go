package candidate

import "time"

const maxPoints = 120

// Timeline has the affected requests of a canary over time, since this node began to follow it.
type Timeline struct {
	// Step is the length of a point. It doubles whenever there would be more than 120.
	Step   time.Duration `json:"step"`
	Points []Point       `json:"points"`
}

// Point has the requests that ended in one step, and the canary's share at its end.
type Point struct {
	Time  time.Time `json:"time"`
	Share float64   `json:"share"`
	Groups
}

// add adds requests to the point for now, and creates the points up to it.
func (t *Timeline) add(g Groups, share float64, now time.Time) {
	if t.Points == nil {
		t.Step = 2 * time.Second
		t.Points = []Point{{Time: now.UTC().Truncate(time.Second)}}
	}

	for now.Sub(t.last().Time) >= t.Step {
		if len(t.Points) >= maxPoints {
			t.halveResolution()
			continue
		}
		last := t.last()
		t.Points = append(t.Points, Point{Time: last.Time.Add(t.Step), Share: last.Share})
	}

	t.last().add(g.withoutInternalCounts())
	t.last().Share = share
}

// halveResolution merges each two points of a full timeline into one, and doubles the step.
func (t *Timeline) halveResolution() {
	for i := range maxPoints / 2 {
		merged := t.Points[2*i]
		next := t.Points[2*i+1]
		merged.add(next.Groups)
		merged.Share = next.Share
		t.Points[i] = merged
	}
	t.Step *= 2
	t.Points = t.Points[:maxPoints/2]
}
func (t *Timeline) last() *Point { return &t.Points[len(t.Points)-1] }

// withoutInternalCounts returns the counts without those that only nodes exchange.
func (g Groups) withoutInternalCounts() Groups {
	g.Live.Judged = [numSignals]Served{}
	g.Canary.Judged = [numSignals]Served{}
	g.Canary.Slow = [numSignals]Served{}
	return g
}
