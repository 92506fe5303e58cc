package adminext

import (
	"fmt"
	"net/http"
	"strings"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Member is a node of the cluster.
type Member = adminapi.Member

// faultTolerance returns how many more voters can fail without losing quorum. Voters that are unreachable, are shutting
// down or have failing storage count as already failed. So does this node if it does not follow the leader.
func faultTolerance(members []Member) int {
	voters := 0
	healthy := 0
	for _, m := range members {
		if m.Role != "voter" {
			continue
		}
		voters++
		staysUp := m.Reachable && !m.Exiting
		cutOff := m.Self && m.Problem == adminapi.NotFollowing // a node always reaches itself
		canStore := m.Storage == "" || m.Storage == storageOK
		if staysUp && !cutOff && canStore {
			healthy++
		}
	}

	quorum := voters/2 + 1
	return max(healthy-quorum, 0)
}

func (c *call) members() ([]Member, error) {
	members, err := c.app.Operations().Members(c.r.Context())
	if members == nil {
		members = []Member{}
	}
	return members, err
}

func clusterMembers(c *call) (*reply, error) {
	members, err := c.members()
	if err != nil {
		return nil, err
	}
	return listReply(http.StatusOK, members), nil
}

type removeRequest struct {
	ID    string `json:"id"`
	Force bool   `json:"force"`
}

func clusterRemove(c *call) (*reply, error) {
	var request removeRequest
	if err := c.decodeSmallBody(&request); err != nil {
		return nil, err
	}
	return c.removeMember(request.ID, request.Force)
}

// deleteMember handles DELETE /cluster/members/<id>.
func deleteMember(c *call) (*reply, error) {
	return c.removeMember(c.pathParams[0], c.r.URL.Query().Get("force") == "true")
}

func (c *call) removeMember(name string, force bool) (*reply, error) {
	if name == "" {
		return nil, resource.Errorf(resource.BadRequest, `id must name the member to remove: {"id": "<id>"}`)
	}

	id, err := c.resolveMemberID(name)
	if err != nil {
		return nil, err
	}

	c.logOperation("removing a member", zap.String("id", id), zap.Bool("force", force))
	return c.operationReply(c.app.Operations().Remove(c.r.Context(), id, force))
}

// resolveMemberID resolves a member's ID, name or address to its ID.
func (c *call) resolveMemberID(name string) (string, error) {
	members, err := c.members()
	if err != nil {
		return "", err
	}

	var matchingIDs, descriptions []string
	for _, m := range members {
		if m.ID == name {
			return m.ID, nil
		}
		if m.Name == name || m.Address == name {
			matchingIDs = append(matchingIDs, m.ID)
		}
		descriptions = append(descriptions, fmt.Sprintf("%s (%s)", m.ID, m.Name))
	}

	switch len(matchingIDs) {
	case 1:
		return matchingIDs[0], nil
	case 0:
		return "", resource.Errorf(
			resource.NotFound,
			"no member has the id, name or address %q; members: %s",
			name,
			strings.Join(descriptions, ", "),
		)
	}
	return "", resource.Errorf(
		resource.BadRequest,
		"%q is the name of several members: specify one of %s",
		name,
		strings.Join(matchingIDs, ", "),
	)
}
