package adminext

import (
	"cmp"
	"net/http"
)

// quirk describes how the v1 endpoints of one resource kind differ from the default behavior.
type quirk struct {
	// deletedStatus is the status of a successful DELETE.
	deletedStatus int
	// deletesByPath enables DELETE /api/v1/<kind>/<name>, which names the resource in the path instead of the body.
	// This is not safe for every kind. If a client mistakenly leaves the namespace empty in /service/<namespace>/x,
	// Caddy redirects /service//x to /service/x, which would delete x from the default namespace.
	deletesByPath bool
	// absentStatus is the status of a DELETE of a missing resource.
	absentStatus int
	// listsAll makes a listing cover all namespaces if the request names none and there is no default namespace.
	listsAll bool
}

// quirks holds the kinds whose v1 endpoints differ from the defaults in legacyQuirksOf.
var quirks = map[string]quirk{
	"service":    {deletedStatus: http.StatusNoContent},
	"collection": {deletesByPath: true},
	"domain":     {absentStatus: http.StatusUnprocessableEntity, listsAll: true},
}

// legacyQuirksOf returns a kind's quirks with the defaults filled in.
func legacyQuirksOf(kind string) quirk {
	q := quirks[kind]
	q.deletedStatus = cmp.Or(q.deletedStatus, http.StatusAccepted)
	q.absentStatus = cmp.Or(q.absentStatus, http.StatusBadRequest)
	return q
}
