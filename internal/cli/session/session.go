package session

import (
	"fmt"
	"io"
	"os"

	"golang.org/x/term"

	"github.com/dgate-io/caddy-dgate/internal/change/divide"
	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/lib/text/envfile"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/version"
)

// Session is one run of the program: its streams, its flags and the warnings that it has printed.
type Session struct {
	ProgramName string // what help calls the program
	Version     version.Info
	LookupEnv   func(string) (string, bool) // reads the environment of the process
	Limits      divide.Limits               // of the batches of apply

	Stdin    io.Reader
	Stdout   io.Writer
	Stderr   io.Writer
	Flags    Flags
	Warnings lint.Findings         // those printed so far
	printed  map[lint.Finding]bool // the same as a set

	StdoutIsTerminal bool // whether Stdout is a terminal

	CachedFiles map[string][]byte // files that were read to detect their format; a pipe cannot be read twice

	fileVariables map[string]fileVariable // see [Session.LoadEnv]
	// EnvFaults are the variables of --envfile that have no value because of a faulty line.
	EnvFaults envfile.Faults
}

// IsTerminal reports whether a reader or writer is a terminal.
func IsTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// ReadFile reads a text file of at most limit bytes, and decodes it to UTF-8. "-" is standard input.
func (s *Session) ReadFile(name string, limit int64) ([]byte, error) {
	if content, ok := s.CachedFiles[name]; ok {
		return content, nil
	}

	content, err := s.ReadBytes(name, limit)
	if err != nil {
		return nil, err
	}
	decoded, err := text.DecodeToUTF8(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w, or binary data as base64", name, err)
	}
	return decoded, nil
}

// ReadBytes is like [Session.ReadFile], but does not decode the file.
func (s *Session) ReadBytes(name string, limit int64) ([]byte, error) {
	if content, ok := s.CachedFiles[name]; ok {
		return content, nil
	}

	from := s.Stdin
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		from = f
	}

	content, err := io.ReadAll(io.LimitReader(from, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(content)) > limit {
		return nil, fmt.Errorf("%s is larger than %d bytes", name, limit)
	}
	return content, nil
}
