package resource

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"strconv"

	"github.com/tidwall/gjson"
)

// Baseline is stored with a document that comes from resource files. It shows later whether the files or a program have
// changed it. Both fields are results of [Document.Digest]. Clients neither see nor set it.
type Baseline struct {
	// Entry is the digest of what the files listed when they last stored the document.
	Entry string `json:"entry"`
	// Content is the digest of what the document holds unless a module or the plain API has written it. It differs from
	// Entry after a change with a command or the console.
	Content string `json:"content"`
}

// MayHaveBaseline returns false for most stored documents that have no baseline. It is much faster than parsing.
func MayHaveBaseline(stored []byte) bool {
	return bytes.Contains(stored, []byte(`"baseline":{"entry":`))
}

// BaselineOf returns the baseline in the stored JSON of a document, or the zero value.
func BaselineOf(stored []byte) Baseline {
	if !MayHaveBaseline(stored) {
		return Baseline{}
	}
	baseline := gjson.GetBytes(stored, "baseline")
	return Baseline{Entry: baseline.Get("entry").Str, Content: baseline.Get("content").Str}
}

// Digest identifies the data and the expiry time of a document.
func (d *Document) Digest() string {
	data, err := normalizeJSON("data", d.Data, MaxDocumentSize)
	if err != nil {
		data = d.Data
	}

	h := sha256.New()
	h.Write(data)
	if !d.ExpiresAt.IsZero() {
		h.Write([]byte(" " + strconv.FormatInt(d.ExpiresAt.UnixMilli(), 10)))
	}
	return hex.EncodeToString(h.Sum(nil)[:12])
}

func (d *Document) toStored() any {
	if d.Baseline == (Baseline{}) {
		return d
	}
	return struct {
		*Document
		Baseline Baseline `json:"baseline"`
	}{d, d.Baseline}
}

func (d *Document) fromStored(data []byte) error {
	d.Baseline = BaselineOf(data)
	return nil
}
