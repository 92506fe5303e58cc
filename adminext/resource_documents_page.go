package adminext

import (
	"encoding/json"
	"strconv"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Limits on one page of a document listing. A document can be 1 MiB, so the page's size in bytes is limited as well as
// the number of documents.
const (
	defaultLimit = 100
	maxLimit     = 1000
	maxPageSize  = 64 << 20
)

// page holds the pagination parameters of a document listing, and the documents that they select.
type page struct {
	limit, offset int
	after         string // ID to continue after; overrides offset, which the CLI also sends for older servers
	data          []json.RawMessage
}

// page reads the documents selected by the query parameters limit, offset and after.
func (c *call) page(of resource.Key) (p page, err error) {
	if p.limit, err = c.number("limit", defaultLimit); err != nil {
		return p, err
	}
	if p.offset, err = c.number("offset", 0); err != nil {
		return p, err
	}
	if p.limit > maxLimit {
		return p, resource.Errorf(resource.BadRequest, "limit must not be more than %d", maxLimit)
	}
	p.after = c.r.URL.Query().Get("after")
	p.data = []json.RawMessage{}
	size := 0
	err = c.eachDocument(of, p, func(record state.Record) error {
		one, err := c.marshalListed(record)
		if err != nil {
			return err
		}
		size += len(one)
		if size > maxPageSize {
			return resource.Errorf(
				resource.TooLarge, "these documents exceed %d MiB; use a smaller limit", maxPageSize>>20,
			)
		}
		p.data = append(p.data, one)
		return nil
	})
	return p, err
}

// eachDocument calls the given function for each document in page p of a collection.
func (c *call) eachDocument(of resource.Key, p page, take func(state.Record) error) error {
	if err := c.rights.checkRead(of); err != nil {
		return err
	}
	prefix := resource.InThatCollection(c.kind.KeyValues(of)[1])
	limit := p.limit
	return c.db.View(func(r *state.Reader) error {
		c.index = r.Index()
		if limit == 0 {
			return nil
		}
		documents := r.Page(c.r.Context(), c.kind.Name, of.Namespace, prefix, p.offset)
		if p.after != "" {
			documents = r.After(c.r.Context(), c.kind.Name, of.Namespace, prefix, prefix+p.after)
		}
		for record, err := range documents {
			if err != nil {
				return err
			}
			if err := take(record); err != nil {
				return err
			}
			limit--
			if limit == 0 {
				break
			}
		}
		return nil
	})
}

// number parses a non-negative integer query parameter.
func (c *call) number(name string, absent int) (int, error) {
	text := c.r.URL.Query().Get(name)
	if text == "" {
		return absent, nil
	}
	n, err := strconv.Atoi(text)
	switch {
	case err != nil:
		return 0, resource.Errorf(resource.BadRequest, "%s must be an integer", name)
	case n < 0:
		return 0, resource.Errorf(resource.BadRequest, "%s must not be negative", name)
	}
	return n, nil
}
