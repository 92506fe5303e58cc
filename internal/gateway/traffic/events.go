package traffic

import (
	"cmp"
	"context"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
)

// Events lists what has happened on the nodes, newest first.
type Events struct {
	Events []event.Event `json:"events"`
	// More is the number of further events in the range.
	More int `json:"more"`
	// Failing has what is failing now, whatever the range. The time of a job is that of its last run.
	Failing []event.Event `json:"failing"`
	// Missing names the nodes that did not respond.
	Missing []string `json:"missing"`
}

// Runs lists the last runs of scheduled modules, newest first.
type Runs struct {
	Runs []event.Run `json:"runs"`
	// More is the number of further runs that the nodes have kept.
	More int `json:"more"`
	// Missing names the nodes that did not respond.
	Missing []string `json:"missing"`
}

// hidesEvent reports whether an event is outside the query's scope. Everybody may see a start or reload, because it can
// break any route. A node's other events may name the resources of any namespace.
func (q *Query) hidesEvent(e event.Event) bool {
	if e.Namespace == "" {
		return !q.NodeEvents && e.Type != event.Changed
	}
	return !q.SelectsNamespace(e.Namespace)
}

func (q *Query) excludesRun(r event.Run) bool {
	return !q.SelectsNamespace(r.Namespace) || (q.Module != "" && q.Module != r.Module)
}

func newestEvents(events []event.Event, limit int) (newest []event.Event, more int) {
	slices.SortStableFunc(events, func(a, b event.Event) int { return b.Time.Compare(a.Time) })
	return truncate(events, limit)
}

func newestRuns(runs []event.Run, limit int) (newest []event.Run, more int) {
	slices.SortFunc(runs, func(a, b event.Run) int { return b.Time.Compare(a.Time) })
	return truncate(runs, limit)
}

// fillEvents fills in this node's events, its failing tasks, and its last run of each job.
func (r *Recorder) fillEvents(q *Query, res *nodeResponse) {
	res.Events, res.More = newestEvents(slices.DeleteFunc(r.Events.Events(), func(e event.Event) bool {
		inRange := !e.Time.Before(q.From) && (q.To.IsZero() || e.Time.Before(q.To))
		return !inRange || q.hidesEvent(e)
	}), q.Limit)
	res.Failing = limitFailing(slices.DeleteFunc(r.Events.Failing(), q.hidesEvent))
	res.Runs = slices.DeleteFunc(r.Events.Runs(1), q.excludesRun) // 1: only the last run of each job
}

// limitFailing returns at most MaxRows failing tasks. The nodes' own tasks, which have no namespace, come first, so
// that no number of failing upstreams hides them.
func limitFailing(failing []event.Event) []event.Event {
	slices.SortFunc(failing, func(a, b event.Event) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), b.Time.Compare(a.Time))
	})
	failing, _ = truncate(failing, MaxRows)
	return failing
}

// Events returns the events of all nodes.
func (r *Reporter) Events(ctx context.Context, q Query) Events {
	cq := r.newClusterQuery()
	all := cq.collectEventsAndRuns(ctx, topicEvents, q)

	// A job is failing if its newest run on any node has failed.
	runs := slices.Concat(all.Runs, r.unreportedFailures(q, all.Runs))
	runs, _ = newestRuns(runs, len(runs))
	seen := map[event.Subject]bool{}
	for _, run := range runs {
		if !seen[run.Job()] && run.Error != "" {
			all.Failing = append(all.Failing, event.Event{
				Time: run.Time, Type: event.Failing, Subject: run.Job(), Message: run.Error, Node: run.Node,
			})
		}
		seen[run.Job()] = true
	}

	events, more := newestEvents(all.Events, q.Limit)
	return Events{Events: events, More: all.More + more, Failing: limitFailing(all.Failing), Missing: cq.missingNodes}
}

// Runs returns the runs of all nodes.
func (r *Reporter) Runs(ctx context.Context, q Query) Runs {
	cq := r.newClusterQuery()
	all := cq.collectEventsAndRuns(ctx, topicRuns, q)
	runs, more := newestRuns(all.Runs, q.Limit)
	more += all.More

	failures := r.unreportedFailures(q, all.Runs)
	if more > 0 && len(runs) > 0 { // a failure beyond the end of the list is probably counted in more already
		end := runs[len(runs)-1].Time
		failures = slices.DeleteFunc(failures, func(run event.Run) bool { return run.Time.Before(end) })
	}

	runs, displaced := newestRuns(append(runs, failures...), q.Limit)
	return Runs{Runs: runs, More: more + displaced, Missing: cq.missingNodes}
}

// unreportedFailures returns the failed last runs that no node has reported, because their node is down, or was killed
// before it had saved them.
func (r *Reporter) unreportedFailures(q Query, reported []event.Run) (failures []event.Run) {
	if r.FailedRuns == nil {
		return nil
	}

	for failure := range r.FailedRuns {
		isKnownOrOutdated := slices.ContainsFunc(reported, func(run event.Run) bool {
			return run.Job() == failure.Job() && !run.Time.Before(failure.Time)
		})
		if !isKnownOrOutdated && !q.excludesRun(failure) {
			failures = append(failures, failure)
		}
	}
	return failures
}

// collectEventsAndRuns concatenates the events and runs of the nodes, and adds the name of its node to each.
func (cq *clusterQuery) collectEventsAndRuns(ctx context.Context, t topic, q Query) (all nodeResponse) {
	for _, n := range cq.askNodes(ctx, t, q) {
		name := cq.Cluster.NameOf(n.id)
		for _, e := range n.Events {
			e.Node = name
			all.Events = append(all.Events, e)
		}
		for _, e := range n.Failing {
			e.Node = name
			all.Failing = append(all.Failing, e)
		}
		for _, run := range n.Runs {
			run.Node = cmp.Or(run.Node, name) // a killed run may have been recorded by another node
			all.Runs = append(all.Runs, run)
		}
		all.More += n.More
	}
	return all
}

// NodeNamer returns a function that sets the NodeName of events, unless this node is alone and no event is from a node
// that has left. The function remembers the names, because each takes a read of the store.
func (r *Reporter) NodeNamer() func([]tail.Event) {
	names := map[string]string{}
	return func(events []tail.Event) {
		// An event that already has a name is from a node that has left.
		hasDepartedNode := slices.ContainsFunc(events, func(e tail.Event) bool { return e.NodeName != "" })
		if !hasDepartedNode && len(r.Cluster.Others()) == 0 {
			return
		}

		for i := range events {
			id := events[i].Node
			if names[id] == "" {
				names[id] = r.Cluster.NameOf(id)
			}
			events[i].NodeName = cmp.Or(events[i].NodeName, names[id])
		}
	}
}
