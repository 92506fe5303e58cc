package adminext

import (
	"bytes"
	"encoding/json"
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/lib/timestamp"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// v1DocumentListMethods holds the original DGate's document endpoints without an ID in the path. They take the
// collection from the query, or the document from the body.
var v1DocumentListMethods = methods{
	http.MethodGet:    {run: listDocumentsV1, requiredPermission: permRead},
	http.MethodPut:    {run: putDocumentV1, requiredPermission: permWrite},
	http.MethodDelete: {run: deleteDocumentsV1, requiredPermission: permWrite},
}

// v1DocumentMethods holds the original DGate's endpoints for one document, whose ID is in the path.
var v1DocumentMethods = methods{
	http.MethodGet:    {run: getDocumentV1, requiredPermission: permRead},
	http.MethodPut:    {run: putDataV1, requiredPermission: permWrite},
	http.MethodDelete: {run: deleteDocumentV1, requiredPermission: permWrite},
}

// documentListingMethods holds the endpoint that lists a collection at /document/<namespace>/<collection>. Unlike the
// v1 listing, it also serves private collections.
var documentListingMethods = methods{
	http.MethodGet: {run: listDocuments, requiredPermission: permRead},
}

// documentsBody is a document listing in the original DGate's format. It adds the "data" and "status_code" fields,
// which the original CLI expects.
type documentsBody struct {
	Collection string            `json:"collection"`
	Count      int               `json:"count"`
	Data       []json.RawMessage `json:"data"`
	Documents  []json.RawMessage `json:"documents"`
	Limit      int               `json:"limit"`
	Namespace  string            `json:"namespace"`
	Offset     int               `json:"offset"`
	Status     int               `json:"status_code"`
}

// listDocumentsV1 responds with a page of the public collection that the query names.
func listDocumentsV1(c *call) (*reply, error) {
	key, err := c.documentKeyFromQuery("") // no ID: the key names only the collection
	if err != nil {
		return nil, err
	}
	if err := c.requirePublicCollection(key); err != nil {
		return nil, err
	}

	p, err := c.readPage(key)
	if err != nil {
		return nil, err
	}

	keyValues := c.kind.KeyValues(key) // namespace, collection and ID
	return jsonReply(http.StatusOK, documentsBody{
		Namespace:  keyValues[0],
		Collection: keyValues[1],
		Limit:      p.limit,
		Offset:     p.offset,
		Count:      len(p.data),
		Data:       p.data,
		Documents:  p.data,
		Status:     http.StatusOK,
	}), nil
}

func listDocuments(c *call) (*reply, error) {
	key := c.kind.KeyOf(c.pathParams[0], c.pathParams[1], "") // the key of no document, which names only the collection
	if _, err := c.loadCollectionOf(key); err != nil {
		return nil, err
	}

	p, err := c.readPage(key)
	if err != nil {
		return nil, err
	}
	return listReply(http.StatusOK, p.data), nil
}

func getDocumentV1(c *call) (*reply, error) {
	key, err := c.documentKeyFromQuery(c.pathParams[0])
	if err != nil {
		return nil, err
	}
	if err := c.requirePublicCollection(key); err != nil {
		return nil, err
	}
	return c.replyWithResource(key)
}

func putDocumentV1(c *call) (*reply, error) {
	obj, warnings, err := c.readLenient()
	if err != nil {
		return nil, err
	}
	return c.storeDocumentV1(obj, warnings)
}

// putDataV1 stores the request body as the data of the document whose ID is in the URL path.
func putDataV1(c *call) (*reply, error) {
	key, err := c.documentKeyFromQuery(c.pathParams[0])
	if err != nil {
		return nil, err
	}
	obj, err := c.readDocumentData(key)
	if err != nil {
		return nil, err
	}
	return c.storeDocumentV1(obj, nil)
}

// readDocumentData reads the body as a document's data, and its expiry from the query.
func (c *call) readDocumentData(key resource.Key) (resource.Object, error) {
	body, err := readBody(c.w, c.r, c.kind)
	if err != nil {
		return nil, err
	}
	doc, err := resource.NewDocument(key, body)
	if err != nil {
		return nil, err
	}

	doc.ExpiresAt, err = resource.ParseTime(timestamp.RestorePlus(c.r.URL.Query().Get("expiresAt")))
	if err != nil {
		return nil, resource.ValidationError(resource.Invalid("expiresAt", "", "%s", err))
	}
	return doc, nil
}

func (c *call) storeDocumentV1(obj resource.Object, warnings lint.Findings) (*reply, error) {
	if _, err := c.loadCollectionOf(obj.Key()); err != nil {
		return nil, err
	}

	result, err := c.putResource(obj, nil)
	if err != nil {
		return nil, err
	}
	return c.objectReply(http.StatusCreated, result.Object, append(warnings, result.Warnings...))
}

func deleteDocumentV1(c *call) (*reply, error) {
	key, err := c.documentKeyFromQuery(c.pathParams[0])
	if err != nil {
		return nil, err
	}
	return c.deleteDocumentByKeyV1(key)
}

// deleteDocumentsV1 deletes the document named in the body. If the body is empty, it deletes all documents of the
// collection named in the query.
func deleteDocumentsV1(c *call) (*reply, error) {
	body, err := readBody(c.w, c.r, c.kind)
	if err != nil {
		return nil, err
	}
	if len(bytes.TrimSpace(body)) > 0 {
		obj, _, err := c.decodeLenient(body)
		if err != nil {
			return nil, err
		}
		return c.deleteDocumentByKeyV1(obj.Key())
	}

	key, err := c.documentKeyFromQuery("") // no ID: the key names only the collection
	if err != nil {
		return nil, err
	}
	if _, err := c.loadCollectionOf(key); err != nil {
		return nil, err
	}
	if err := c.deleteAllDocuments(key); err != nil {
		return nil, err
	}
	return emptyReply(legacyQuirksOf(c.kind.Name).deletedStatus), nil
}

func (c *call) deleteDocumentByKeyV1(key resource.Key) (*reply, error) {
	if err := c.kind.CheckKey(key); err != nil {
		return nil, err
	}
	if _, err := c.loadCollectionOf(key); err != nil {
		return nil, err
	}
	if err := c.deleteResource(key); err != nil {
		return nil, err
	}
	return emptyReply(legacyQuirksOf(c.kind.Name).deletedStatus), nil
}

// documentKeyFromQuery returns the key of the document with the given ID, using the "namespace" and "collection" query
// parameters.
func (c *call) documentKeyFromQuery(id string) (resource.Key, error) {
	query := c.r.URL.Query()
	namespace, err := c.namespaceOrDefault(query.Get("namespace"))
	return c.kind.KeyOf(namespace, query.Get("collection"), id), err
}

// loadCollectionOf returns the collection that a document key belongs to, or an error if the collection does not exist.
func (c *call) loadCollectionOf(key resource.Key) (*resource.Collection, error) {
	keyValues := c.kind.KeyValues(key) // namespace, collection and ID
	if keyValues[1] == "" {
		return nil, resource.ValidationError(resource.Invalid("collection", "", "is required"))
	}

	record, err := c.readRecord(resource.MustKind("collection").KeyOf(keyValues[0], keyValues[1]))
	if err != nil {
		return nil, err
	}
	obj, err := record.Object()
	collection, _ := obj.(*resource.Collection)
	return collection, err
}

// requirePublicCollection returns an error if the collection that key belongs to is missing or private. As in the
// original DGate, the v1 endpoints do not serve documents from private collections.
func (c *call) requirePublicCollection(key resource.Key) error {
	collection, err := c.loadCollectionOf(key)
	if err == nil && collection.Visibility == resource.Private {
		err = errorWithStatus(http.StatusForbidden, resource.Unauthorized, "collection is private")
	}
	return err
}

// deleteBatchSize is the number of documents deleted per transaction.
const deleteBatchSize = 1000

// deleteAllDocuments deletes, in batches, all documents of the collection that key belongs to.
func (c *call) deleteAllDocuments(key resource.Key) error {
	preconditions, err := parsePreconditions(c.r.Header)
	if err != nil {
		return err
	}
	if preconditions.ifMatch.present || preconditions.ifNoneMatch.present {
		return resource.Errorf(resource.BadRequest, "If-Match and If-None-Match apply only to a single document")
	}

	for {
		changes, err := c.nextDeletions(key)
		if err != nil || len(changes) == 0 {
			return err
		}

		result, err := c.writer().Apply(c.r.Context(), changes...)
		c.writtenIndex = max(c.writtenIndex, result.Index)
		c.logAndSendWarnings(result.Warnings)
		// NotFound means that another client deleted one of these documents first. The next pass lists the rest again.
		if err != nil && resource.CodeOf(err) != resource.NotFound {
			return err
		}
	}
}

// nextDeletions returns the changes that delete the first deleteBatchSize documents of key's collection.
func (c *call) nextDeletions(key resource.Key) ([]change.Change, error) {
	var changes []change.Change
	err := c.eachDocument(key, page{limit: deleteBatchSize}, func(record state.Record) error {
		changes = append(changes, change.Change{Key: record.Key}) // a change without an object is a deletion
		return nil
	})
	return changes, err
}
