package manifest

import (
	"bytes"
	"errors"
)

// errUploaded is the error for a reference from an uploaded file to anything outside of it.
var errUploaded = errors.New("an uploaded file cannot refer to files or environment variables; use dgate-cli apply -f")

// ReadUpload reads and validates one resource file that a client has sent. It uses neither the file system nor the
// environment: a payloadFile or a placeholder is an error. The name is only for errors.
func ReadUpload(name string, content []byte, namespace string) (Resources, error) {
	files, err := Reader{
		Stdin: bytes.NewReader(content), StdinFile: name, Namespace: namespace,
		Env: func(string) (string, bool) { return "", false }, uploaded: true,
	}.Read([]string{Stdin})
	return files.Resources, err
}
