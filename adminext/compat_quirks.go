package adminext

import (
	"cmp"
	"net/http"
)

// quirk describes how the v1 endpoints of one resource kind differ from the default behavior.
type quirk struct {
	// deleted is the status of a successful DELETE.
	deleted int
	// byPath enables DELETE /api/v1/<kind>/<name>, which names the resource in the path instead of the body. This is
	// not safe for every kind. If a client mistakenly leaves the namespace empty in /service/<namespace>/x, Caddy
	// redirects /service//x to /service/x, which would delete x from the default namespace.
	byPath bool
	// absent is the status of a DELETE of a missing resource.
	absent int
	// listsAll makes a listing cover all namespaces if the request names none and there is no default namespace.
	listsAll bool
}

// quirks holds the kinds whose v1 endpoints differ from the defaults in quirkOf.
var quirks = map[string]quirk{
	"service":    {deleted: http.StatusNoContent},
	"collection": {byPath: true},
	"domain":     {absent: http.StatusUnprocessableEntity, listsAll: true},
}

// quirkOf returns a kind's quirks with the defaults filled in.
func quirkOf(kind string) quirk {
	q := quirks[kind]
	q.deleted = cmp.Or(q.deleted, http.StatusAccepted)
	q.absent = cmp.Or(q.absent, http.StatusBadRequest)
	return q
}
