package command

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"github.com/caddyserver/caddy/v2/caddyconfig"

	"github.com/dgate-io/caddy-dgate/handlers"
)

// checkCaddyfiles returns an error for each login that closes routes, in the Caddyfiles that lie in the directories
// among paths, or beside the files.
func checkCaddyfiles(ctx context.Context, paths []string) []finding {
	var files []string
	for _, path := range paths {
		if info, err := os.Stat(path); err != nil || !info.IsDir() {
			path = filepath.Dir(path)
		}
		files = append(files, filepath.Join(path, "Caddyfile"))
	}
	slices.Sort(files)

	var findings []finding
	for _, file := range slices.Compact(files) {
		for _, message := range lateLoginsIn(ctx, file) {
			findings = append(findings, finding{Level: "error", File: file, Message: message})
		}
	}
	return findings
}

// lateLoginsIn describes the logins that close routes in a Caddyfile. It returns nil if the file is missing or invalid:
// it may need the plugins and variables of its server, where caddy validate reports its errors.
func lateLoginsIn(ctx context.Context, file string) []string {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil
	}
	config, _, err := caddyconfig.GetAdapter("caddyfile").Adapt(text, map[string]any{"filename": file})
	if err != nil {
		return nil
	}

	messages, _ := handlers.FindLateLogins(ctx, config)
	return messages
}
