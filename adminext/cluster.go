package adminext

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Cluster is the set of cluster operations behind the admin API.
type Cluster interface {
	// Members lists the cluster's nodes and queries their status. It takes about a second at most.
	Members(ctx context.Context) ([]Member, error)
	// Join makes this node a member of the cluster that has a member at one of the addresses.
	Join(ctx context.Context, addresses []string) error
	// Remove removes a member. Unless force is set, it fails if that would leave no quorum.
	Remove(ctx context.Context, id string, force bool) error
	// Leave removes this node from the cluster.
	Leave(ctx context.Context) error
	// Transfer makes the given member the leader. If no member is given, it picks one that is up to date.
	Transfer(ctx context.Context, to string) error
	// Recover turns this node into a new single-node cluster. If lastIndex is not 0, Recover fails unless the node's
	// log reaches that index.
	Recover(ctx context.Context, lastIndex uint64) error
	// Backup writes everything that users have stored.
	Backup(ctx context.Context, w io.Writer) error
	// Restore replaces everything that users have stored, on all nodes.
	Restore(ctx context.Context, r io.Reader) error
	// CheckSecrets returns an error if a backup has secrets that this node cannot decrypt.
	CheckSecrets(backup io.Reader) error
	// SealerOfBackup returns what encrypts and decrypts the values of a backup, given its data keys.
	SealerOfBackup(sealID string, dataKeys []state.Record) *keyring.BackupSealer
	// DropUnreadable copies a backup to w without what this node cannot decrypt, and describes what it has left out.
	DropUnreadable(w io.Writer, backup io.Reader) (dropped []string, err error)
	// Token returns the join token, which is a secret.
	Token(ctx context.Context) (string, error)
}

// maxSmallBody is the maximum size, in bytes, of small JSON request bodies such as those of cluster operations.
const maxSmallBody = 64 << 10

// decodeSmallBody decodes the JSON request body into dst. If the body is empty, dst is not modified.
func (c *call) decodeSmallBody(dst any) error {
	data, err := readBodyUpTo(maxSmallBody, "", c.w, c.r)
	if err != nil || len(data) == 0 {
		return err
	}
	if err := resource.UnmarshalStrict(data, dst); err != nil {
		return resource.Errorf(resource.BadRequest, "invalid body: %s", strings.TrimPrefix(err.Error(), "json: "))
	}
	return nil
}

func clusterStatus(c *call) (*reply, error) {
	var failing, events []string
	// Both calls query other nodes. They run concurrently, so that an unreachable node delays the response only once.
	var wg sync.WaitGroup
	wg.Go(func() { failing, events = c.eventSummaries() })
	status, err := c.fullStatus()
	wg.Wait()

	status.Failing = failing
	status.Events = events
	return okReply(status, err)
}

// fullStatus returns the node's status, completed with the cluster's members and fault tolerance, its candidates
// (changes under test in a rehearsal or canary), and advice for the operator.
func (c *call) fullStatus() (Status, error) {
	status, err := c.app.Status(c.r.Context())
	if err != nil {
		return Status{}, err
	}
	if status.Members, err = c.members(); err != nil {
		return Status{}, err
	}
	if status.Candidates, err = c.candidateSummaries(); err != nil {
		return Status{}, err
	}

	status.FaultTolerance = faultTolerance(status.Members)
	status.Next = operatorAdvice(status)
	return status, nil
}

type snapshotResult struct {
	Applied uint64 `json:"applied"`
}

func clusterSnapshot(c *call) (*reply, error) {
	if err := c.app.Snapshot(c.r.Context()); err != nil {
		return nil, err
	}
	return dataReply(http.StatusOK, snapshotResult{c.db.AppliedIndex()}), nil
}

type joinRequest struct {
	Addresses []string `json:"addresses"`
}

func clusterJoin(c *call) (*reply, error) {
	var request joinRequest
	if err := c.decodeSmallBody(&request); err != nil {
		return nil, err
	}
	if len(request.Addresses) == 0 {
		return nil, resource.Errorf(
			resource.BadRequest,
			`addresses must name at least one member of the other cluster: {"addresses": ["10.0.0.1:7373"]}`,
		)
	}

	c.logOperation("joining another cluster", zap.Strings("addresses", request.Addresses))
	return c.operationReply(c.app.Operations().Join(c.r.Context(), request.Addresses))
}

func clusterLeave(c *call) (*reply, error) {
	if err := c.decodeSmallBody(&struct{}{}); err != nil {
		return nil, err
	}
	c.logOperation("leaving the cluster")
	return c.operationReply(c.app.Operations().Leave(c.r.Context()))
}

type transferRequest struct {
	ID string `json:"id"`
}

func clusterTransfer(c *call) (*reply, error) {
	var request transferRequest
	if err := c.decodeSmallBody(&request); err != nil {
		return nil, err
	}
	return c.operationReply(c.moveLeadership(request.ID))
}

// moveLeadership moves leadership to the member with the given ID, name or address, or to any member if to is empty.
func (c *call) moveLeadership(to string) (err error) {
	if to != "" {
		if to, err = c.resolveMemberID(to); err != nil {
			return err
		}
	}

	c.logOperation("transferring leadership", zap.String("to", to))
	if err = c.app.Operations().Transfer(c.r.Context(), to); err == nil {
		c.awaitLeader()
	}
	return err
}

const (
	transferWait = 2 * time.Second       // how long this node may take to learn of the new leader
	transferPoll = 20 * time.Millisecond // polling interval; a new leader triggers no notification
)

// awaitLeader waits up to transferWait for this node to learn of a leader.
func (c *call) awaitLeader() {
	ctx, cancel := context.WithTimeout(c.r.Context(), transferWait)
	defer cancel()

	poll := time.NewTicker(transferPoll)
	defer poll.Stop()
	for {
		if status, err := c.app.Status(ctx); err != nil || status.Leader != "" {
			return
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return
		}
	}
}

type recoverRequest struct {
	Yes       bool   `json:"yes"`
	LastIndex uint64 `json:"lastIndex"`
}

func clusterRecover(c *call) (*reply, error) {
	var request recoverRequest
	if err := c.decodeSmallBody(&request); err != nil {
		return nil, err
	}
	if !request.Yes {
		return nil, resource.Errorf(
			resource.BadRequest, "this makes the node a new single-node cluster, commits its entire log, "+
				`and permanently excludes the other members. Make sure that they cannot start: a majority of them would form a second cluster. Send {"yes": true} to confirm`,
		)
	}

	c.logOperation("recovering as a single-node cluster")
	return c.operationReply(c.app.Operations().Recover(c.r.Context(), request.LastIndex))
}

// logOperation logs an operation with the caller's address and identity.
func (c *call) logOperation(action string, fields ...zap.Field) {
	c.log.Info("admin API: "+action, append(
		fields, zap.String("remote", c.r.RemoteAddr), zap.String("author", c.rights.Author),
	)...)
}

// operationReply responds to a cluster operation with its error, or else with the node's resulting status.
func (c *call) operationReply(err error, warnings ...lint.Finding) (*reply, error) {
	if err != nil {
		return nil, withConflictStatus(err)
	}

	status, err := c.app.Status(c.r.Context())
	if err != nil {
		return nil, err
	}
	status.Members, _ = c.members() // ignore the error, because the operation itself has succeeded
	status.FaultTolerance = faultTolerance(status.Members)
	status.Next = operatorAdvice(status)

	return c.replyWithWarnings(http.StatusOK, status, warnings), nil
}

// withConflictStatus gives a Conflict or InUse error the HTTP status 409, unless err already has an explicit status. By
// default these codes map to 400, which the resource endpoints need for compatibility with the original DGate.
func withConflictStatus(err error) error {
	if _, hasStatus := errors.AsType[*statusError](err); hasStatus {
		return err
	}
	switch resource.CodeOf(err) {
	case resource.Conflict, resource.InUse:
		return &statusError{http.StatusConflict, err}
	}
	return err
}
