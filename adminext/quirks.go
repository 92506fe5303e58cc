package adminext

import (
	"cmp"
	"net/http"
)

// quirk is how the v1 endpoints of one kind deviate from those of the others.
type quirk struct {
	// deleted is the status of a successful DELETE.
	deleted int
	// byPath allows a DELETE to name the resource in the path instead of the body. Not every kind allows it: Caddy
	// redirects /service//x to /service/x, and a client that left the namespace empty by mistake must not delete x
	// from the default namespace.
	byPath bool
	// absent is the status of a DELETE of a missing resource.
	absent int
	// listsAll makes a listing without a namespace cover all namespaces.
	listsAll bool
}

// quirks lists the kinds that deviate.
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
