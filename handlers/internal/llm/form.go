package llm

import (
	"bytes"
	"io"

	"github.com/dgate-io/caddy-dgate/internal/resource/llmapi"
	"github.com/dgate-io/caddy-dgate/internal/web/form"
)

// readForm reads a call that uploads audio or images as multipart/form-data: its model, whether it streams, and an
// estimate of its input. Its body goes to the provider unchanged.
func readForm(body []byte, boundary string, kind llmapi.Kind) (*call, error) {
	c := &call{kind: kind, isForm: true}
	parts := form.NewReader(body, boundary)
	textBytes := 0

	for {
		part, value, err := readPart(parts)
		if err == io.EOF { //nolint:errorlint // a wrapped one means that the form is truncated
			break
		}
		if err != nil {
			return nil, badRequest("The request body is not valid multipart/form-data.")
		}
		if err := part.CheckUnambiguous(); err != nil {
			return nil, badRequest("The field %.100q %s.", part.Name, err)
		}

		switch name := part.Name; {
		case name == "model" && c.model != "":
			return nil, badRequest("The request body has model twice.")
		case name == "model":
			c.model = string(value)
			if !isValidModelName(c.model) {
				return nil, badRequest("model must be a string of %s.", modelSyntax)
			}
		case name == "stream":
			c.wantsStream = bytes.EqualFold(value, []byte("true"))
		case part.FileName != "":
			textBytes += len(value) / mediaBytesPerTextByte // a file counts as much less text
		default:
			textBytes += len(value)
		}
	}

	c.inputEstimate = max(estimateTokens(textBytes), 1)
	c.tokenReservation = c.tokensToReserve(0, 0) // a form has no options that limit the output
	c.originalBody.Store(&body)
	return c, nil
}

// readPart returns the next part of a form with its content, or [io.EOF] after the last one.
func readPart(parts *form.Reader) (*form.Part, []byte, error) {
	part, err := parts.Next()
	if err != nil {
		return nil, nil, err
	}
	value, err := io.ReadAll(part)
	return part, value, err
}
