package importexport

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// outputFile is a resource file for standard output or a directory. Nothing is written to either before
// [outputFile.commit], because truncated YAML is still valid, and apply --prune would delete the resources that it
// lacks.
type outputFile struct {
	dir, name     string // dir is "" for standard output
	encoder       *manifest.Encoder
	body          spool
	modules       []moduleFile
	resourceCount int
}

// moduleFile is the source code of a module, which gets a file of its own in a directory.
type moduleFile struct {
	name string
	code []byte
}

func newOutputFile(w manifest.Writer) *outputFile {
	o := &outputFile{dir: w.Dir, name: "resources.yaml"}
	if w.JSON {
		o.name = "resources.json"
	}
	if w.Dir != "" {
		w.File = func(name string, code []byte) error {
			o.modules = append(o.modules, moduleFile{name: name, code: code})
			return nil
		}
	}
	o.encoder = w.Encoder(&o.body)
	return o
}

// add appends a resource. Resources must be added in dependency order.
func (o *outputFile) add(obj resource.Object) error {
	o.resourceCount++
	return o.encoder.Encode(obj)
}

// commit writes the output, and warns if it is too large for apply.
func (o *outputFile) commit(s *commands) error {
	if err := o.encoder.Close(); err != nil {
		return err
	}
	body, err := o.body.reader()
	if err != nil {
		return err
	}

	if o.body.size > manifest.MaxExportSize {
		s.Warn(lint.ExportTooLarge.New(
			"apply reads at most %s from one file; export one namespace at a time, with -n",
			display.Size(manifest.MaxExportSize),
		))
	}

	content := io.MultiReader(strings.NewReader(o.encoder.LeadingComment()), body)
	if o.dir == "" {
		_, err := io.Copy(s.Stdout, content)
		return err
	}

	if err := o.writeFiles(content); err != nil {
		return err
	}
	_, err = fmt.Fprintf(s.Stderr, "wrote %d resources to %s\n", o.resourceCount, path.Join(o.dir, o.name))
	return err
}

// writeFiles writes the module files and the resource file, which has the given content, to o.dir. The resource file
// comes last, so that the files that it refers to already exist.
func (o *outputFile) writeFiles(content io.Reader) error {
	if err := os.MkdirAll(o.dir, 0o750); err != nil {
		return err
	}
	root, err := os.OpenRoot(o.dir)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // it is a directory

	for _, m := range o.modules {
		if err := replaceFile(root, m.name, bytes.NewReader(m.code)); err != nil {
			return err
		}
	}
	return replaceFile(root, o.name, content)
}

// removeTempFile releases the temporary file.
func (o *outputFile) removeTempFile() { o.body.close() }

// writeDir writes resources, in any order, into a directory.
func (s *commands) writeDir(dir, project string, objs []resource.Object) error {
	out := newOutputFile(manifest.Writer{Dir: dir, Project: project})
	defer out.removeTempFile()
	for _, obj := range inDependencyOrder(objs) {
		if err := out.add(obj); err != nil {
			return err
		}
	}
	return out.commit(s)
}

func inDependencyOrder(objs []resource.Object) []resource.Object {
	kindPosition := func(obj resource.Object) int {
		return slices.Index(resource.AllKinds, resource.MustKind(obj.Key().Kind))
	}
	return slices.SortedStableFunc(
		slices.Values(objs),
		func(a, b resource.Object) int { return kindPosition(a) - kindPosition(b) },
	)
}

// replaceFile writes a file completely, or leaves the previous one. An existing file keeps its permissions.
func replaceFile(root *os.Root, name string, content io.Reader) error {
	if err := root.MkdirAll(path.Dir(name), 0o750); err != nil {
		return err
	}

	mode := os.FileMode(0o640)
	if old, err := root.Stat(name); err == nil {
		mode = old.Mode().Perm()
	}

	temporary := path.Join(path.Dir(name), ".export-"+rand.Text()) // apply ignores hidden files
	f, err := root.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}

	_, copyErr := io.Copy(f, content)
	closeErr := f.Close()
	err = cmp.Or(copyErr, closeErr)
	if err == nil {
		err = root.Rename(temporary, name)
	}
	if err != nil {
		_ = root.Remove(temporary)
	}
	return err
}

// spoolMemory is how much a spool keeps in memory, in bytes. Small exports need no writable directory.
const spoolMemory = 4 << 20

// spool is a buffer whose head is in memory. The rest, beyond spoolMemory bytes, goes to a temporary file.
type spool struct {
	head bytes.Buffer
	file *os.File
	tail *bufio.Writer
	size int64
}

// Write implements [io.Writer].
func (s *spool) Write(p []byte) (n int, err error) {
	s.size += int64(len(p))
	if s.size <= spoolMemory {
		return s.head.Write(p)
	}

	if s.file == nil {
		if s.file, err = os.CreateTemp("", "dgate-export-"); err != nil {
			return 0, fmt.Errorf("a large export needs a temporary file; set TMPDIR to a writable directory: %w", err)
		}
		_ = os.Remove(s.file.Name()) // so that Ctrl+C leaves nothing; this fails on Windows
		s.tail = bufio.NewWriterSize(s.file, 64<<10)
	}
	return s.tail.Write(p)
}

// reader returns what was written.
func (s *spool) reader() (io.Reader, error) {
	if s.file == nil {
		return &s.head, nil
	}
	return io.MultiReader(&s.head, io.NewSectionReader(s.file, 0, s.size)), s.tail.Flush()
}

func (s *spool) close() {
	if s.file != nil {
		_ = s.file.Close()
		_ = os.Remove(s.file.Name())
	}
}
