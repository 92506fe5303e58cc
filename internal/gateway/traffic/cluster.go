package traffic

import (
	"bytes"
	"cmp"
	"context"
	"encoding/gob"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
)

// Cluster connects the nodes.
type Cluster interface {
	// Self returns the ID of this node.
	Self() string
	// Others returns the IDs of the other nodes.
	Others() []string
	// NameOf returns the name of a node.
	NameOf(id string) string
	// Ask has another node call [Reporter.Respond].
	Ask(ctx context.Context, id string, request []byte) ([]byte, error)
}

// Reporter runs queries on all nodes and merges their results.
type Reporter struct {
	Recorder *Recorder
	Cluster  Cluster
	Node     Node
	// InFlight yields the routes of this node. It may be nil.
	InFlight iter.Seq[InFlight]
	// FailedRuns yields the last run of each failing job, as the replicated store has it. It may be nil.
	FailedRuns iter.Seq[event.Run]

	hung hungNodes
}

// topic is the subject of a request to a node.
type topic string

const (
	topicTimeline     topic = "timeline"
	topicRanking      topic = "ranking"
	topicInstances    topic = "instances" // a ranking by address
	topicKeys         topic = "keys"
	topicConsumers    topic = "consumers"
	topicFailures     topic = "failures"
	topicUpstreams    topic = "upstreams"
	topicCertificates topic = "certificates"
	topicEvents       topic = "events"
	topicRuns         topic = "runs"
)

type nodeRequest struct {
	Topic topic
	Query Query
}

// nodeResponse is a node's response, in which only the fields for the topic are set. It is sent as a gob, whose size
// does not depend on what JSON would escape.
type nodeResponse struct {
	Timeline     timeline
	InFlight     []InFlight // with Timeline
	Ranking      ranking
	KeysUsed     []int64 // in Unix seconds, or 0, for each of Query.KeyIDs
	Consumers    Consumers
	Failures     []tail.Event
	Upstreams    []Upstream
	Certificates []Certificate
	Events       []event.Event
	Failing      []event.Event
	Runs         []event.Run
	More         int // the number of items that were left out

	id string // of the node
}

// Respond serves the request of another node, and returns the response as a gob.
func (r *Reporter) Respond(request []byte) ([]byte, error) {
	var req nodeRequest
	if err := json.Unmarshal(request, &req); err != nil {
		return nil, fmt.Errorf("statistics query: %w", err)
	}

	res := r.respondLocally(req.Topic, &req.Query)
	if res == nil {
		return nil, fmt.Errorf("statistics query: unknown topic %q", req.Topic)
	}

	var out bytes.Buffer
	err := gob.NewEncoder(&out).Encode(res)
	return out.Bytes(), err
}

// respondLocally returns the response of this node, or nil for an unknown topic.
func (r *Reporter) respondLocally(t topic, q *Query) *nodeResponse {
	res := new(nodeResponse)
	switch t {
	case topicTimeline:
		res.Timeline = r.Recorder.timeline(q, time.Now())
		res.InFlight = r.inFlight(q)
	case topicConsumers:
		res.Consumers = r.Recorder.consumers.busiestConsumers(q)
	case topicKeys:
		res.KeysUsed = r.Recorder.keys.lastUses(q.KeyIDs)
	case topicRanking, topicInstances:
		res.Ranking = r.Recorder.ranking(q, time.Now())
	case topicFailures:
		failures := r.Recorder.failures.list(q.selectsFailure)
		slices.Reverse(failures)
		res.Failures, res.More = truncate(failures, q.Limit)
	case topicEvents:
		r.Recorder.fillEvents(q, res)
	case topicRuns:
		runs := slices.DeleteFunc(r.Recorder.Events.Runs(event.MaxRuns), q.excludesRun)
		res.Runs, res.More = newestRuns(runs, q.Limit)
	case topicUpstreams:
		upstreams := slices.SortedFunc(r.Node.UnhealthyUpstreams(q.SelectsNamespace), compareUpstreams)
		res.Upstreams, res.More = truncate(upstreams, MaxRows)
	case topicCertificates:
		certificates := slices.SortedFunc(r.Node.ExpiringCertificates(q.SelectsNamespace), compareCertificates)
		res.Certificates, res.More = truncate(certificates, MaxRows)
	default:
		return nil
	}
	return res
}

// truncate returns the first items of a list, never nil, and the number of the others.
func truncate[T any](list []T, limit int) (first []T, more int) {
	if list == nil {
		list = []T{}
	}
	n := max(min(len(list), limit), 0)
	return list[:n], len(list) - n
}

// clusterQuery is one query, which may take several rounds. A node that has failed is not asked again.
type clusterQuery struct {
	*Reporter
	others       []string // the IDs of the nodes that have responded so far
	missingNodes []string // the names of those that have not
}

func (r *Reporter) newClusterQuery() *clusterQuery {
	return &clusterQuery{Reporter: r, others: r.Cluster.Others(), missingNodes: []string{}}
}

// askNodes sends a query to all nodes, and returns their responses, with that of this node first. A node that fails
// moves from cq.others to cq.missingNodes.
func (cq *clusterQuery) askNodes(ctx context.Context, t topic, q Query) []*nodeResponse {
	responses := make([]*nodeResponse, len(cq.others))
	var wg sync.WaitGroup
	for i, id := range cq.others {
		wg.Go(func() { responses[i] = cq.askRemote(ctx, id, nodeRequest{Topic: t, Query: q}) })
	}
	all := []*nodeResponse{cq.respondLocally(t, &q)}
	all[0].id = cq.Cluster.Self()
	wg.Wait()

	var responding []string
	for i, id := range cq.others {
		if responses[i] == nil {
			cq.missingNodes = append(cq.missingNodes, cq.Cluster.NameOf(id))
		} else {
			all = append(all, responses[i])
			responding = append(responding, id)
		}
	}

	cq.others = responding
	slices.Sort(cq.missingNodes)
	return all
}

// askRemote returns the response of another node, or nil.
func (cq *clusterQuery) askRemote(ctx context.Context, id string, req nodeRequest) *nodeResponse {
	request, err := json.Marshal(req)
	if err != nil {
		return nil
	}
	data, err := cq.ask(ctx, id, request)
	if err != nil {
		return nil
	}

	res := &nodeResponse{id: id}
	if gob.NewDecoder(bytes.NewReader(data)).Decode(res) != nil {
		return nil
	}
	return res
}

// Range is the time that a result covers, and the nodes that it lacks.
type Range struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
	// Missing names the nodes that did not respond.
	Missing []string `json:"missing"`
}

// Series is a time series.
type Series struct {
	Range
	Step   time.Duration `json:"step"`
	Points []Point       `json:"points"`
	Total  Total         `json:"total"`
	// Bounds are the upper bounds of the histogram's buckets.
	Bounds []time.Duration `json:"bounds"`
	// InFlight lists the routes with requests in flight now, whatever the range. A service's series has none.
	InFlight []InFlight `json:"inFlight,omitempty"`
}

// Point is one step of a series.
type Point struct {
	// Time is its start.
	Time time.Time `json:"time"`
	Summary
}

// Total is the sum of all points.
type Total struct {
	Summary
	Histogram []uint64 `json:"histogram"`
}

func unixTime(seconds int64) time.Time { return time.Unix(seconds, 0).UTC() }

// Series returns a time series, summed over all nodes, of the requests of a route, the attempts of a service, or else
// the requests of the namespaces.
func (r *Reporter) Series(ctx context.Context, q Query) Series {
	cq := r.newClusterQuery()
	responses := cq.askTimelines(ctx, q)

	timeline := responses[0].Timeline // that of this node
	out := Series{
		From:     unixTime(timeline.Start),
		To:       unixTime(timeline.Start + timeline.Step*int64(len(timeline.Points))),
		Missing:  cq.missingNodes,
		Step:     time.Duration(timeline.Step) * time.Second,
		Points:   make([]Point, len(timeline.Points)),
		Bounds:   Bounds[:],
		InFlight: mergeInFlight(responses),
	}

	var total Counts
	for i := range timeline.Points {
		var pointCounts Counts
		for _, n := range responses {
			if i < len(n.Timeline.Points) {
				pointCounts.add(&n.Timeline.Points[i])
			}
		}
		total.add(&pointCounts)
		out.Points[i] = Point{Time: unixTime(timeline.Start + timeline.Step*int64(i)), Summary: pointCounts.summary()}
	}

	coarse := total.toCoarse()
	// The counts before firstBucket are those of statuses, and the rest are the buckets of the latency histogram.
	out.Total = Total{Summary: total.summary(), Histogram: coarse[firstBucket:]}
	return out
}

// askTimelines returns the timelines of all nodes, as [clusterQuery.askNodes] does. If their steps differ, it asks
// again for the coarsest step, until they agree or that step stops growing.
func (cq *clusterQuery) askTimelines(ctx context.Context, q Query) []*nodeResponse {
	byStep := func(a, b *nodeResponse) int { return cmp.Compare(a.Timeline.Step, b.Timeline.Step) }
	var requestedStep int64 // in seconds
	for {
		responses := cq.askNodes(ctx, topicTimeline, q)
		coarsest := slices.MaxFunc(responses, byStep).Timeline.Step
		finest := slices.MinFunc(responses, byStep).Timeline.Step
		if coarsest == finest || coarsest <= requestedStep {
			return responses
		}
		requestedStep = coarsest
		q.Step = time.Duration(coarsest) * time.Second
	}
}

// Ranking lists routes, services or upstreams.
type Ranking struct {
	Range
	Rows []Row `json:"rows"`
}

// Row has the counts of a route, a service or one of its upstreams.
type Row struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	// Address is the host and port of the upstream.
	Address string `json:"address,omitempty"`
	Summary
}

// Ranking returns the routes or services with the most failures or requests. It considers those that are among the
// first MaxRows of any node.
func (r *Reporter) Ranking(ctx context.Context, q Query) Ranking {
	cq := r.newClusterQuery()
	queryTopic := topicRanking
	if q.ByAddress {
		queryTopic = topicInstances
	}

	responses := cq.askNodes(ctx, queryTopic, q)
	rows := mergeRows(responses, &q)

	// A node that has truncated its ranking may have left out its part of a row, so all are asked for these rows.
	if len(responses) > 1 && slices.ContainsFunc(responses, func(n *nodeResponse) bool { return n.Ranking.Truncated }) {
		for _, row := range rows {
			q.Only = append(q.Only, row.Key) // restricts the ranking to these rows
		}
		responses = cq.askNodes(ctx, queryTopic, q)
		rows = mergeRows(responses, &q)
	}

	from, to := q.unixRange()
	for _, n := range responses {
		from = min(from, n.Ranking.From)
		to = max(to, n.Ranking.To)
	}

	out := Ranking{
		From:    unixTime(from),
		To:      unixTime(to),
		Missing: cq.missingNodes,
		Rows:    make([]Row, len(rows)),
	}
	for i, row := range rows {
		out.Rows[i] = Row{
			Namespace: row.Key.Namespace,
			Name:      row.Key.Name,
			Address:   row.Key.Address,
			Summary:   row.Counts.summary(),
		}
	}
	return out
}

// mergeRows adds up the rows of all nodes, and returns the first q.Limit in the order of the ranking. It modifies the
// responses: each sum is kept in the first row with its key.
func mergeRows(nodes []*nodeResponse, q *Query) (rows []*rankedRow) {
	byKey := map[Key]*rankedRow{}
	for _, n := range nodes {
		for i := range n.Ranking.Rows {
			row := &n.Ranking.Rows[i]
			if sum := byKey[row.Key]; sum != nil {
				sum.Counts.add(&row.Counts)
				continue
			}
			byKey[row.Key] = row
			rows = append(rows, row)
		}
	}

	slices.SortFunc(rows, func(a, b *rankedRow) int {
		scoreA := q.score(&a.Counts)
		scoreB := q.score(&b.Counts)
		return compareRanks(&scoreA, &scoreB, &a.Key, &b.Key)
	})
	rows, _ = truncate(rows, q.Limit)
	return rows
}

// Failures lists failed requests, newest first.
type Failures struct {
	Range
	Events []tail.Event `json:"events"`
	// More is the number of further matches.
	More int `json:"more"`
}

// Failures returns the failed requests that the nodes have kept. Without q.To there is no upper bound, so that a
// node whose clock is ahead shows its newest.
func (r *Reporter) Failures(ctx context.Context, q Query) Failures {
	cq := r.newClusterQuery()
	var events []tail.Event
	var omitted int
	for _, n := range cq.askNodes(ctx, topicFailures, q) {
		for _, e := range n.Failures {
			// An event that already has a node name was handed over by a node that has left the cluster, and keeps its
			// node.
			if e.NodeName == "" {
				e.Node = n.id
			}
			events = append(events, e)
		}
		omitted += n.More
	}

	slices.SortStableFunc(events, func(a, b tail.Event) int { return compareEndTimes(b, a) })
	events, more := truncate(events, q.Limit)
	setNodeNames := r.NodeNamer()
	setNodeNames(events)
	return Failures{
		From:    q.From.UTC(),
		To:      cmp.Or(q.To, time.Now()).UTC(),
		Missing: cq.missingNodes,
		Events:  events,
		More:    omitted + more,
	}
}
