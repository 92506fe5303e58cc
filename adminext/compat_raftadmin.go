package adminext

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// raftAdminCommands holds the original DGate's /raftadmin/ commands, which operators' scripts use. Any node serves them
// and forwards leader-only operations to the leader.
var raftAdminCommands = map[string]func(*call, raftRequest) (*reply, error){
	"AddVoter":                   addServer,
	"AddNonvoter":                addServer,
	"DemoteVoter":                demoteVoter,
	"RemoveServer":               removeServer,
	"LeadershipTransfer":         transferLeadership,
	"LeadershipTransferToServer": transferLeadership,
	"VerifyLeader":               raftBarrier,
	"Barrier":                    raftBarrier,
	"Snapshot":                   raftSnapshot,
	"Shutdown":                   raftShutdown,
	"GetConfiguration":           raftConfiguration,
	"State":                      raftState,
	"Leader":                     raftLeader,
	"LastIndex":                  raftLastIndex,
	"AppliedIndex":               raftAppliedIndex,
	"LastContact":                raftLastContact,
	"Stats":                      raftStats,
	"stats":                      raftStats,
	"readyz":                     raftReady,
}

// raftCommandsWithEffects are the commands with side effects. They require POST, so that a link or a crawler cannot
// trigger them.
var raftCommandsWithEffects = []string{
	"AddVoter", "AddNonvoter", "DemoteVoter", "RemoveServer", "LeadershipTransfer", "LeadershipTransferToServer",
	"Snapshot", "Shutdown",
}

// raftRequest is the request body of a /raftadmin/ command.
type raftRequest struct {
	ID        string `json:"id"`
	Address   string `json:"address"`
	PrevIndex uint64 `json:"prev_index"`
}

func raftAdminMethods(command string) methods {
	if slices.Contains(raftCommandsWithEffects, command) {
		return methods{http.MethodPost: {run: runRaftAdmin, requiredPermission: permAdmin}}
	}
	e := endpoint{run: runRaftAdmin, requiredPermission: permReadAll}
	return methods{http.MethodGet: e, http.MethodPost: e}
}

// runRaftAdmin runs the command named by the last segment of the path. A POST may have a [raftRequest] as its body.
func runRaftAdmin(c *call) (*reply, error) {
	run, ok := raftAdminCommands[c.pathParams[0]]
	if !ok {
		return nil, resource.Errorf(
			resource.BadRequest, "unknown command %q; available: %s", c.pathParams[0],
			strings.Join(slices.Sorted(maps.Keys(raftAdminCommands)), ", "),
		)
	}

	request, err := c.readRaftRequest()
	if err != nil {
		return nil, err
	}
	return run(c, request)
}

// readRaftRequest decodes the body of a POST and reports the fields that are ignored. It returns a zero request for
// other methods and for an empty body.
func (c *call) readRaftRequest() (raftRequest, error) {
	if c.r.Method != http.MethodPost {
		return raftRequest{}, nil
	}

	const noHint = ""
	data, err := readBodyUpTo(maxSmallBody, noHint, c.w, c.r)
	if err != nil || len(data) == 0 {
		return raftRequest{}, err
	}

	var request raftRequest
	if err := json.Unmarshal(data, &request); err != nil {
		return raftRequest{}, resource.Errorf(
			resource.BadRequest, `the body must be JSON such as {"id": "…", "address": "…"}`,
		)
	}

	warnings := unknownFields(data, reflect.TypeOf(request))
	if request.PrevIndex != 0 {
		warnings = append(warnings, lint.UnknownParameter.New(
			"prev_index is ignored: the command runs even if the membership has changed",
		))
	}
	return request, c.reportUnknownFields(warnings)
}

// raftChangeReply returns the response to a command that has no result other than err. On success, that is 202 with the
// current log index.
func (c *call) raftChangeReply(err error) (*reply, error) {
	if err != nil {
		return nil, withConflictStatus(err)
	}

	c.responseIndex = c.app.Index()
	rep := jsonReply(http.StatusAccepted, struct {
		Index uint64 `json:"index"`
		Error string `json:"error"`
	}{Index: c.responseIndex})
	rep.header.Set("X-Raft-Index", strconv.FormatUint(c.responseIndex, 10))
	return rep, nil
}

// addServer handles AddVoter and AddNonvoter. It does nothing for an existing member and fails for any other node,
// because a new node must join through its own configuration.
func addServer(c *call, request raftRequest) (*reply, error) {
	members, err := c.members()
	if err != nil {
		return nil, err
	}

	for _, m := range members {
		if m.ID == request.ID && (request.Address == "" || m.Address == request.Address) {
			return c.raftChangeReply(nil)
		}
	}

	return nil, resource.Errorf(
		resource.BadRequest,
		"servers cannot be added through this API: set join to a member's address in the new node's "+
			"cluster block; it is promoted to voter automatically unless it has role edge",
	)
}

func demoteVoter(*call, raftRequest) (*reply, error) {
	return nil, resource.Errorf(
		resource.BadRequest, "to demote a voter, set role edge in the cluster block of its Caddyfile and reload",
	)
}

func removeServer(c *call, request raftRequest) (*reply, error) {
	const force = false
	if _, err := c.removeMember(cmp.Or(request.ID, request.Address), force); err != nil {
		return nil, err
	}
	return c.raftChangeReply(nil)
}

func transferLeadership(c *call, request raftRequest) (*reply, error) {
	return c.raftChangeReply(c.moveLeadership(cmp.Or(request.ID, request.Address)))
}

func raftBarrier(c *call, _ raftRequest) (*reply, error) {
	ctx, cancel := context.WithTimeout(c.r.Context(), maxWait)
	defer cancel()
	return c.raftChangeReply(c.app.Barrier(ctx))
}

func raftSnapshot(c *call, _ raftRequest) (*reply, error) {
	return c.raftChangeReply(c.app.Snapshot(c.r.Context()))
}

func raftShutdown(*call, raftRequest) (*reply, error) {
	return nil, resource.Errorf(
		resource.BadRequest, "Caddy is stopped with caddy stop, or POST /stop at its admin endpoint",
	)
}

// raftConfiguration lists the members. Suffrage is Raft's term for whether a member votes.
func raftConfiguration(c *call, _ raftRequest) (*reply, error) {
	members, err := c.members()
	if err != nil {
		return nil, err
	}

	type server struct {
		Suffrage string `json:"suffrage"`
		ID       string `json:"id"`
		Address  string `json:"address"`
	}
	servers := []server{}
	for _, m := range members {
		suffrage := "nonvoter"
		if m.Role == "voter" {
			suffrage = "voter"
		}
		servers = append(servers, server{Suffrage: suffrage, ID: m.ID, Address: m.Address})
	}

	return jsonReply(http.StatusOK, struct {
		Servers []server `json:"servers"`
	}{servers}), nil
}

func raftState(c *call, _ raftRequest) (*reply, error) {
	status, err := c.app.Status(c.r.Context())
	return jsonReply(http.StatusOK, struct {
		Index uint64 `json:"index"`
		State string `json:"State"`
	}{State: status.Role}), err
}

func raftLeader(c *call, _ raftRequest) (*reply, error) {
	status, err := c.app.Status(c.r.Context())
	return jsonReply(http.StatusOK, struct {
		ID      string `json:"id"`
		Address string `json:"address"`
	}{status.Leader, status.LeaderAddress}), err
}

func indexReply(index uint64) *reply {
	return jsonReply(http.StatusOK, struct {
		Index uint64 `json:"index"`
	}{index})
}

func raftLastIndex(c *call, _ raftRequest) (*reply, error) {
	status, err := c.app.Status(c.r.Context())
	return indexReply(status.Index), err
}

func raftAppliedIndex(c *call, _ raftRequest) (*reply, error) {
	status, err := c.app.Status(c.r.Context())
	return indexReply(status.Applied), err
}

// raftLastContact responds with the time since the leader last heard from this node.
func raftLastContact(c *call, _ raftRequest) (*reply, error) {
	members, err := c.members()
	if err != nil {
		return nil, err
	}

	for _, m := range members {
		if m.Self {
			return jsonReply(http.StatusOK, struct {
				LastContact string `json:"lastContact"`
			}{m.LastContact.String()}), nil
		}
	}
	return nil, resource.Errorf(resource.NoLeader, "no leader")
}

func raftStats(c *call, _ raftRequest) (*reply, error) {
	status, err := c.fullStatus()
	if err != nil {
		return nil, err
	}

	stats := map[string]string{
		"applied_index":  strconv.FormatUint(status.Applied, 10),
		"commit_index":   strconv.FormatUint(status.Applied, 10),
		"last_log_index": strconv.FormatUint(status.Index, 10),
		"num_peers":      strconv.Itoa(max(0, len(status.Members)-1)),
		"state":          capitalizeRole(status.Role),
		"term":           strconv.FormatUint(status.Term, 10),
	}
	return jsonReply(http.StatusOK, struct {
		Stats map[string]string `json:"stats"`
	}{stats}), nil
}

// raftReady responds with 200 if the node is ready and has a leader, and with 503 otherwise.
func raftReady(c *call, _ raftRequest) (*reply, error) {
	status, err := c.app.Status(c.r.Context())
	if err != nil {
		return nil, err
	}

	statusText := "ok"
	code := http.StatusOK
	if err := c.app.Ready(c.r.Context()); err != nil || status.Leader == "" {
		statusText = "not ready"
		code = http.StatusServiceUnavailable
	}

	return dataReply(code, struct {
		Leader     string `json:"leader"`
		LeaderAddr string `json:"leader_addr"`
		ProxyReady bool   `json:"proxy_ready"`
		State      string `json:"state"`
		Status     string `json:"status"`
	}{
		Leader:     status.Leader,
		LeaderAddr: status.LeaderAddress,
		ProxyReady: code == http.StatusOK,
		State:      capitalizeRole(status.Role),
		Status:     statusText,
	}), nil
}

// isMemberPath reports whether a path is cluster/members/<id>.
func isMemberPath(segments []string) bool {
	return len(segments) == 3 && pathEquals(segments[:2], "cluster", "members")
}

func isRaftAdminPath(segments []string) bool { return len(segments) == 2 && segments[0] == "raftadmin" }
