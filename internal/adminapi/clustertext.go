package adminapi

import (
	"fmt"
	"strings"
)

// This file has the texts about cluster nodes that other code must recognize, each with the only function that
// recognizes it. A separate field cannot replace them, because the texts travel between nodes of different versions,
// and through public types such as [Member]. For the same reason, the constants must keep their values.

const (
	sparePrefix       = "spare: "
	otherLeaderPrefix = "it follows the leader "
	keptFilesPrefix   = "its files are in "
)

// NotFollowing is the problem of a member that does not follow the current leader.
const NotFollowing = "it does not follow the leader"

// SpareProblem returns the problem of a non-voter that is not promoted because there are enough voters.
func SpareProblem(voters int) string {
	return fmt.Sprintf(sparePrefix+"%d voters are enough", voters)
}

// IsSpareProblem reports whether the problem of a member comes from [SpareProblem].
func IsSpareProblem(problem string) bool {
	return strings.HasPrefix(problem, sparePrefix)
}

// OtherLeaderProblem returns the problem of a member that follows a leader which this node cannot reach.
func OtherLeaderProblem(leaderID string) string {
	return otherLeaderPrefix + leaderID + ", which this node cannot reach: fix the network, and do not recover"
}

// IsOtherLeaderProblem reports whether the problem of a member comes from [OtherLeaderProblem].
func IsOtherLeaderProblem(problem string) bool {
	return strings.HasPrefix(problem, otherLeaderPrefix)
}

// DescribeKeptFiles returns the part of the reason for a rebuild that says where the node has moved its earlier files.
func DescribeKeptFiles(dir string) string {
	return keptFilesPrefix + dir
}

// MentionsKeptFiles reports whether the reason for a rebuild includes [DescribeKeptFiles].
func MentionsKeptFiles(reason string) bool {
	return strings.Contains(reason, keptFilesPrefix)
}
