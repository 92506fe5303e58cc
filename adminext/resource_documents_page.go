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
	defaultPageLimit = 100
	maxPageLimit     = 1000
	maxPageBytes     = 64 << 20
)

// page holds the pagination parameters of a document listing, and the documents that they select.
type page struct {
	limit, offset int
	after         string // ID to continue after; overrides offset
	prefix        string // what the IDs must begin with
	data          []json.RawMessage
}

// readPage reads the documents selected by the query parameters limit, offset, after and prefix.
func (c *call) readPage(collectionKey resource.Key) (page, error) {
	p, err := c.requestedPage()
	if err != nil {
		return page{}, err
	}

	p.data = []json.RawMessage{}
	size := 0
	err = c.eachDocument(collectionKey, p, func(record state.Record) error {
		encoded, err := marshalRecord(record)
		if err != nil {
			return err
		}

		size += len(encoded)
		if size > maxPageBytes {
			return resource.Errorf(
				resource.TooLarge, "these documents exceed %d MiB; use a smaller limit", maxPageBytes>>20,
			)
		}
		p.data = append(p.data, encoded)
		return nil
	})
	return p, err
}

// requestedPage returns the page that the query selects, without its documents.
func (c *call) requestedPage() (page, error) {
	limit, err := c.intParam("limit", defaultPageLimit)
	if err != nil {
		return page{}, err
	}
	offset, err := c.intParam("offset", 0)
	if err != nil {
		return page{}, err
	}
	if limit > maxPageLimit {
		return page{}, resource.Errorf(resource.BadRequest, "limit must not be more than %d", maxPageLimit)
	}

	query := c.r.URL.Query()
	return page{limit: limit, offset: offset, after: query.Get("after"), prefix: query.Get("prefix")}, nil
}

// eachDocument calls visit for each document in page p of the collection that key identifies, provided that the caller
// may read it. It sets c.responseIndex to the index at which it reads.
func (c *call) eachDocument(key resource.Key, p page, visit func(state.Record) error) error {
	if err := c.rights.checkRead(key); err != nil {
		return err
	}

	collection := c.kind.KeyValues(key)[1] // the values are namespace, collection and ID
	prefix := resource.DocumentNamePrefix(collection) + p.prefix
	after := resource.DocumentNamePrefix(collection) + p.after
	remaining := p.limit
	return c.db.View(func(r *state.Reader) error {
		c.responseIndex = r.Index()
		if remaining == 0 {
			return nil
		}

		documents := r.ListFromOffset(c.r.Context(), c.kind.Name, key.Namespace, prefix, p.offset)
		if p.after != "" {
			documents = r.ListAfter(c.r.Context(), c.kind.Name, key.Namespace, prefix, after)
		}

		for record, err := range documents {
			if err != nil {
				return err
			}
			if err := visit(record); err != nil {
				return err
			}
			remaining--
			if remaining == 0 {
				break
			}
		}
		return nil
	})
}

// intParam parses a non-negative integer query parameter.
func (c *call) intParam(name string, defaultValue int) (int, error) {
	text := c.r.URL.Query().Get(name)
	if text == "" {
		return defaultValue, nil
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
