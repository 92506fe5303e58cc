package adminext

import (
	"maps"
	"net/http"
	"strconv"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// reply is a buffered response.
type reply struct {
	status      int
	header      http.Header
	body        []byte
	alreadySent bool // the endpoint has already written the response
}

func emptyReply(status int) *reply { return &reply{status: status, header: http.Header{}} }

// jsonReply returns a JSON response. Like the original DGate, it escapes only what JSON requires and adds no trailing
// newline.
func jsonReply(status int, body any) *reply {
	data, err := resource.MarshalUnescaped(body)
	if err != nil {
		panic(err) // only a bug in this package can cause this; dispatch recovers and responds with 500
	}

	rep := emptyReply(status)
	rep.body = data
	rep.header.Set("Content-Type", "application/json")
	return rep
}

func textReply(status int, text string) *reply {
	rep := emptyReply(status)
	rep.body = []byte(text)
	rep.header.Set("Content-Type", "text/plain; charset=utf-8")
	return rep
}

// objectBody is the JSON envelope of a response with one value. Its fields, like those of listBody, are in alphabetical
// order, so that the JSON keys are too.
type objectBody struct {
	Data     any           `json:"data"`
	Findings lint.Findings `json:"findings,omitempty"`
	Status   int           `json:"status_code"`
	Warnings []string      `json:"warnings,omitempty"` // the messages of the findings
}

// listBody is the envelope of several resources.
type listBody[T any] struct {
	Count    int           `json:"count"`
	Data     []T           `json:"data"`
	Findings lint.Findings `json:"findings,omitempty"`
	Status   int           `json:"status_code"`
	Warnings []string      `json:"warnings,omitempty"` // the messages of the findings
}

func listReply[T any](status int, data []T) *reply {
	return jsonReply(status, listBody[T]{Count: len(data), Data: data, Status: status})
}

// dataReply returns a JSON response of the form {"data": ..., "status_code": ...}.
func dataReply(status int, data any) *reply {
	return jsonReply(status, objectBody{Data: data, Status: status})
}

// okReply returns err if it is not nil, and otherwise a 200 response with data.
func okReply(data any, err error) (*reply, error) {
	if err != nil {
		return nil, err
	}
	return dataReply(http.StatusOK, data), nil
}

// write sends the response, with index as X-DGate-Index. It sets Content-Length explicitly, so that responses to HEAD
// requests include that header.
func (rep *reply) write(w http.ResponseWriter, index uint64) {
	if rep.alreadySent {
		return
	}

	header := w.Header()
	maps.Copy(header, rep.header)
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("X-DGate-Index", strconv.FormatUint(index, 10))
	if rep.status != http.StatusNoContent && rep.status != http.StatusNotModified {
		header.Set("Content-Length", strconv.Itoa(len(rep.body)))
	}

	w.WriteHeader(rep.status)
	//nolint:gosec // not HTML; an error means the client is gone; net/http drops the body of HEAD
	_, _ = w.Write(rep.body)
}
