package raftstorage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/form"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// maintainMembership maintains this server's membership until ctx is done, or until it finds that another process has
// its ID. It retries joining until it is in a cluster, and then sends periodic status reports (pulses).
func (ms *membership) maintainMembership(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()

	backoff := ms.timing.minJoinBackoff
	for {
		_, leaderChanged := ms.leadership.get()
		select {
		case <-ctx.Done():
			return
		case <-ms.wakeMaintenance:
			backoff = ms.timing.minJoinBackoff
		case <-leaderChanged: // report to a new leader at once, so that it knows that this server can reach it
		case <-timer.C:
		}

		var nextDelay time.Duration
		leader, _ := ms.leadership.get()
		switch {
		case !ms.confirmOwnServerID(ctx): // another process has this server's ID
			return
		case leader.known() && (len(ms.servers()) == 0 || ms.db.ClusterID() == ""):
			// The leader is about to send the raft configuration and the cluster ID.
			nextDelay = 10 * time.Millisecond
		case len(ms.servers()) == 0: // this server is in no cluster yet
			why := ms.tryJoinOrBootstrap(ctx)
			ms.joinProblem.Store(&why)
			nextDelay = backoff + rand.N(backoff/2+1) //nolint:gosec // jitter
			backoff = min(2*backoff, ms.timing.maxJoinBackoff)
		default:
			ms.markJoined()
			ms.sendPulses(ctx)
			backoff = ms.timing.minJoinBackoff
			nextDelay = ms.timing.pulseInterval
			nextDelay += rand.N(nextDelay/10 + 1) //nolint:gosec // jitter
		}
		timer.Reset(nextDelay)
	}
}

func (ms *membership) gaveUpServerID() bool {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return ms.replacedReason != ""
}

// markJoined is called once this server is in its cluster. It clears ms.joinProblem, and the stored promise to join
// that cluster, which is no longer needed. The promise stays until the cluster ID is known, and during a recovery.
func (ms *membership) markJoined() {
	ms.joinProblem.Store(new(string))
	if ms.db.ClusterID() == "" || ms.pledge.Promises().Recovering != "" {
		return
	}

	if err := ms.pledge.Clear(); err != nil {
		ms.log().Warn("failed to delete this server's bootstrap pledge", zap.Error(err))
	}
}

// tryJoinOrBootstrap makes one attempt to join a cluster through the servers of the join list, or to bootstrap a new
// cluster with them. It returns why this node is not a member yet, or "" if a bootstrap is under way.
func (ms *membership) tryJoinOrBootstrap(ctx context.Context) string {
	config := ms.clusterConfig()
	if config == nil {
		return "its configuration has no cluster block"
	}

	ms.mu.Lock()
	entries := append(slices.Clone(ms.joinAddresses), config.Join...)
	ms.mu.Unlock()
	addresses, err := resolveJoin(ctx, ms.resolver, entries)
	ownAddress := ms.advertisedAddress()
	infos, errs := ms.queryAll(ctx, addresses)

	var problems []string
	if err != nil {
		problems = append(problems, strings.Split(err.Error(), "\n")...)
	}

	survey, joinProblems, admitted := ms.tryJoinAny(ctx, config, ownAddress, addresses, infos, errs)
	if admitted {
		return "it was admitted and is waiting for initial data"
	}
	problems = append(problems, joinProblems...)

	// If the option expect says how many servers form a new cluster, this server may bootstrap one together with the
	// others that have no cluster.
	if config.Expect > 0 && !config.Edge && ctx.Err() == nil {
		survey.NumListed = ms.countListed(config, addresses, infos, errs)
		why, err := ms.bootstrapper.RunRound(ctx, survey)
		if err != nil {
			why = err.Error()
		}
		switch {
		case why != "":
			problems = append([]string{why}, problems...)
		case survey.ExistingCluster == "":
			return "" // a bootstrap is under way
		}
	} else if len(survey.WaitingServers) > 0 && len(survey.WaitingServers) == len(infos) {
		problems = append(
			problems,
			"start one of the nodes without join, or set expect to the number of nodes that bootstrap the cluster",
		)
	}

	if len(problems) == 0 {
		return "the join list contains only this server, whose address is " + ownAddress
	}
	return strings.Join(problems, "; ")
}

// tryJoinAny asks the clusters of the servers at addresses to admit this server, until one does. infos and errs are the
// results of querying those addresses. If none admits it, problems says why, and survey has what a bootstrap needs to
// know: the servers without a cluster, and any existing cluster, which rules out bootstrapping another.
func (ms *membership) tryJoinAny(
	ctx context.Context, config *Cluster, ownAddress string, addresses []string, infos []nodeInfo, errs []error,
) (survey form.Survey, problems []string, admitted bool) {
	survey.ExistingCluster = ms.db.ClusterID()
	for i, info := range infos {
		if errs[i] == nil && info.Member && info.ID != string(ms.id()) { // Member: that server is in a cluster
			// A cluster that is still bootstrapping has no ID yet, so the server's ID stands in for it.
			survey.ExistingCluster = cmp.Or(survey.ExistingCluster, info.Cluster, info.ID)
		}

		switch {
		case errs[i] != nil:
			problems = append(problems, fmt.Sprintf("%s: %v", addresses[i], withoutAddress(errs[i])))
		case info.ID == string(ms.id()): // the join list may include this node itself
		case addresses[i] == ownAddress:
			problems = append(problems, fmt.Sprintf(
				"%s: this node advertises that address, but server %s responds there: set advertise",
				ownAddress, info.ID,
			))
		case info.Member && info.Cluster != "":
			err := ms.requestJoin(ctx, info)
			if err == nil {
				ms.log().Info(
					"joining a cluster", zap.String("cluster", info.Cluster), zap.String("leader", info.Leader),
				)
				return survey, nil, true
			}
			problems = append(problems, fmt.Sprintf("%s: %v", addresses[i], err))
		case info.Member:
			problems = append(problems, fmt.Sprintf("%s: its cluster is still bootstrapping", addresses[i]))
		default:
			survey.WaitingServers = append(survey.WaitingServers, form.Server{ID: info.ID, Address: info.Address})
			if config.Expect == 0 {
				problems = append(problems, fmt.Sprintf("%s: it has no cluster either", addresses[i]))
			}
		}
	}
	return survey, problems, false
}

// countListed estimates the number of servers in the join list, including this one. Unresponsive addresses that came
// from a DNS lookup are skipped, because they may belong to a server that is already counted.
func (ms *membership) countListed(c *Cluster, addresses []string, infos []nodeInfo, errs []error) int {
	isLiteralAddress := map[string]bool{}
	for _, text := range c.Join {
		if entry, err := parseJoin(text); err == nil && entry.scheme == "" {
			isLiteralAddress[net.JoinHostPort(entry.host, entry.port)] = true
		}
	}

	servers := map[string]bool{string(ms.id()): true}
	for i, address := range addresses {
		switch {
		case address == ms.advertisedAddress(): // this node, which is already counted
		case errs[i] == nil:
			servers[infos[i].ID] = true
		case isLiteralAddress[address]:
			servers[address] = true
		}
	}
	return len(servers)
}

// withoutAddress strips the peer's address from err, for messages that already name it.
func withoutAddress(err error) error {
	if peerErr, ok := errors.AsType[*peer.Error](err); ok {
		return peerErr.Err
	}
	return err
}

// requestJoin sends a join request to the leader of member's cluster. Calling the leader directly proves that this
// server can reach it. The cluster stays recorded as the one being joined, unless the request has certainly failed.
func (ms *membership) requestJoin(ctx context.Context, member nodeInfo) error {
	config := ms.clusterConfig()
	if member.LeaderAddress == "" {
		return errors.New("its cluster has no leader at the moment")
	}
	if member.Servers == 0 || config == nil {
		return errors.New("it is not in a cluster")
	}
	if member.isOutdated() {
		return outdatedError(member)
	}
	if err := ms.checkSameCluster(member); err != nil {
		return err
	}
	if err := ms.pledgeToJoin(member.Cluster, config); err != nil {
		return err
	}
	ms.setJoinTarget(member.Cluster)

	ctx, cancel := context.WithTimeout(ctx, 2*ms.timing.configChangeTimeout)
	defer cancel()
	request := ms.nodeInfo()
	request.Cluster = member.Cluster

	err := ms.callPeer(ctx, member.LeaderAddress, "join", request, nil) // nil: no result to decode
	// If the request has certainly failed, this server is free to join another cluster.
	if err != nil && (hadNoEffect(err) || isRefusal(err)) {
		ms.setJoinTarget("")
		if err := ms.pledge.CancelJoin(member.Cluster); err != nil {
			return err
		}
	}
	return err
}

func (ms *membership) setJoinTarget(cluster string) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.joinTarget = cluster
}

// pledgeToJoin updates the pledge, the file that stores this server's promises, before it asks to join cluster. It
// fails if the server is bound to another cluster.
func (ms *membership) pledgeToJoin(cluster string, config *Cluster) error {
	// Promises that name another cluster bind the server in two cases: it has promised to help form that cluster, or it
	// has the option expect, with which it can take part in forming clusters.
	promises := ms.pledge.Promises()
	promisedToAnother := promises.Cluster() != "" && promises.Cluster() != cluster
	promiseBinds := promises.Promised != nil || config.Expect > 0
	if promisedToAnother && promiseBinds {
		return fmt.Errorf(
			"it is in cluster %s, and this server has committed to cluster %s", cluster, promises.Cluster(),
		)
	}

	if config.Expect > 0 {
		// Persist the intent to join before sending the request, so that this server cannot help bootstrap another
		// cluster, even after a restart.
		return ms.pledge.PromiseToJoin(cluster)
	}
	if config.Expect == 0 && promises.Joining != "" && promises.Joining != cluster {
		return ms.pledge.CancelJoin(promises.Joining) // the join list now points to another cluster
	}
	return nil
}

// isRefusal reports whether the leader rejected the request, so that nothing changed.
func isRefusal(err error) bool {
	code := resource.CodeOf(err)
	return code == resource.Conflict || code == resource.Unauthorized || code == resource.BadRequest
}

func (ms *membership) isRemoved() bool {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return ms.removed
}

// errorOnOneLine formats a joined error on one line.
func errorOnOneLine(err error) string {
	if err == nil {
		return ""
	}
	return strings.ReplaceAll(err.Error(), "\n", "; ")
}
