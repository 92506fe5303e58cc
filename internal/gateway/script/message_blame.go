package script

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/web/wsfilter"
)

// isCausedBy reports whether err comes from readJson or JSON.parse, for a message or a part of it.
func isCausedBy(err error, message wsfilter.Message) bool {
	invalid, ok := errors.AsType[*js.InvalidJSONError](err)
	switch {
	case !ok:
		return false
	case invalid.Text == "": // it is a part of any message, but may also be what a service has returned
		return len(message.Data) == 0 || (!invalid.FollowsIO && !json.Valid(message.Data))
	case invalid.Text == "[object ArrayBuffer]" && !message.IsText: // JSON.parse(message.data) expected text
		return !json.Valid(message.Data)
	}
	return containsDecoded(message.Data, invalid.Text) || hasStringWith(message.Data, invalid.Text)
}

// containsDecoded reports whether text is a part of data, in which a decoder may have replaced invalid UTF-8.
func containsDecoded(data []byte, text string) bool {
	for piece := range strings.SplitSeq(text, string(utf8.RuneError)) {
		var found bool
		_, data, found = bytes.Cut(data, []byte(piece))
		if !found {
			return false
		}
	}
	return true
}

// hasStringWith reports whether data is JSON with a string that contains text. Some protocols nest JSON in this way.
func hasStringWith(data []byte, text string) bool {
	decoder := json.NewDecoder(bytes.NewReader(data))
	for {
		token, err := decoder.Token()
		if err != nil {
			return false
		}
		if value, ok := token.(string); ok && strings.Contains(value, text) {
			return true
		}
	}
}
