package certstore

import (
	"context"
	"fmt"
	"slices"

	"github.com/caddyserver/certmagic"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// The records of files have no namespace, and are listed from the first.
const noNamespace, noOffset = "", 0

// Exists implements [certmagic.Storage], for values and directories.
func (s *Storage) Exists(_ context.Context, key string) bool {
	name, err := cleanDir(key)
	if err != nil {
		return false
	}
	if isStorageTest(name) { // the value that CertMagic writes to test the storage
		_, ok := s.testValues.get(name)
		return ok
	}

	if name == "" {
		return true // the root
	}
	if _, found, err := s.get(name); found || err != nil {
		return err == nil
	}
	return s.hasChildren(name)
}

// hasChildren reports whether any value is stored below name, which makes name a directory.
func (s *Storage) hasChildren(name string) (found bool) {
	_ = s.view(func(r *state.Reader) error { // the next operation reports any error
		// The first record is enough.
		for _, err := range r.ListFromOffset(context.Background(), state.File, noNamespace, dirPrefix(name), noOffset) {
			found = err == nil
			break
		}
		return nil
	})
	return found
}

// List implements [certmagic.Storage]. It returns the keys below path, including directories, in walk order. Unless
// recursive is set, it lists one level only.
func (s *Storage) List(ctx context.Context, path string, recursive bool) ([]string, error) {
	dir, err := cleanDir(path)
	if err != nil {
		return nil, err
	}

	var keys []string
	isFile := false
	err = s.view(func(r *state.Reader) (err error) {
		if dir != "" {
			if _, isFile, err = r.Get(fileKey(dir)); err != nil || isFile {
				return err
			}
		}
		keys, err = listBelow(ctx, r, dirPrefix(dir), recursive)
		return err
	})

	switch {
	case err != nil:
		return nil, fmt.Errorf("list %s: %w", dir, err)
	case len(keys) == 0 && !isFile && dir != "": // a directory exists only while there are values below it
		return nil, notExist("list", dir)
	}
	return keys, nil
}

// listBelow returns the sorted keys of the values and directories below prefix. Unless recursive is set, it returns
// only direct children.
func listBelow(ctx context.Context, r *state.Reader, prefix string, recursive bool) (keys []string, err error) {
	seen := map[string]bool{}
	add := func(key string) {
		if !seen[key] {
			seen[key] = true
			keys = append(keys, key)
		}
	}

	if !recursive { // TLS handshakes take this faster path
		for key, err := range r.DirectChildren(ctx, state.File, noNamespace, prefix) {
			if err != nil {
				return nil, err
			}
			add(key)
		}
		slices.SortFunc(keys, compareKeys)
		return keys, nil
	}

	for rec, err := range r.ListFromOffset(ctx, state.File, noNamespace, prefix, noOffset) {
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return nil, err
		}

		rest := rec.Key.Name[len(prefix):]
		for _, dir := range parents(rest) {
			add(prefix + dir)
		}
		add(rec.Key.Name)
	}

	slices.SortFunc(keys, compareKeys)
	return keys, nil
}

// Stat implements [certmagic.Storage]. The size is that of the value before it was encrypted, and 0 if it cannot be
// decrypted. A directory's modification time is that of the newest value below it.
func (s *Storage) Stat(_ context.Context, key string) (certmagic.KeyInfo, error) {
	info := certmagic.KeyInfo{Key: key}
	name, err := cleanDir(key)
	if err != nil {
		return info, err
	}
	if value, ok := s.testValues.get(name); ok {
		info.IsTerminal = true
		info.Size = int64(len(value))
		return info, nil
	}

	var found bool
	err = s.view(func(r *state.Reader) (err error) {
		info, found, err = s.statStored(r, name)
		return err
	})
	info.Key = key
	if err != nil {
		return info, fmt.Errorf("stat %s: %w", name, err)
	}
	if !found && name != "" { // the root always exists
		return info, notExist("stat", name)
	}
	return info, nil
}

// statStored describes the value or the directory with a name, and reports whether it exists. It leaves Key empty.
func (s *Storage) statStored(r *state.Reader, name string) (info certmagic.KeyInfo, found bool, err error) {
	rec, isValue, err := r.Get(fileKey(name))
	if name != "" && (isValue || err != nil) {
		info.IsTerminal = true
		info.Modified = rec.UpdatedAt
		if value, decodeErr := s.decode(rec); decodeErr == nil {
			info.Size = int64(len(value))
		}
		return info, isValue, err
	}

	// There is no such value, so name can only be a directory.
	for rec, err := range r.ListFromOffset(context.Background(), state.File, noNamespace, dirPrefix(name), noOffset) {
		if err != nil {
			return info, found, err
		}
		found = true
		if rec.UpdatedAt.After(info.Modified) {
			info.Modified = rec.UpdatedAt
		}
	}
	return info, found, nil
}
