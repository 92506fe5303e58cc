package command

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/lib/watch"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
)

// Default site and admin addresses of `caddy dgate dev`. If a port is in use, the next free one is chosen.
const (
	devSite  = "localhost:8080"
	devAdmin = "localhost:2019"
)

// devPollInterval is the interval at which `caddy dgate dev` polls the project's files for changes.
const devPollInterval = 100 * time.Millisecond

// devDataDir is the project subdirectory in which `caddy dgate dev` keeps its store and Caddy's data.
const devDataDir = ".dgate"

// devCommand serves a directory and reloads it on changes.
func devCommand() *cobra.Command {
	var listen string
	var vars variables
	cmd := &cobra.Command{
		Use:     "dev [directory]",
		Short:   "Run a local development server with live reload",
		GroupID: cli.GroupAuthors,
		Long: `Serve the resource files in a directory locally, and apply changes on save. If a change
has errors, they are shown and the last working version keeps running. Requests and
the console output of modules are logged.

What you remove from a project is deleted; without a project, only routes, services,
modules and domains are. Other resources are kept in the .dgate directory. The
Caddyfile is not read. Press Ctrl+C to stop.`,
		Example: "  caddy dgate dev shop",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			dir := "."
			if len(args) == 1 {
				dir = args[0]
			}
			if info, err := os.Stat(dir); err != nil || !info.IsDir() {
				return fmt.Errorf("%s is not a directory; caddy dgate init %s creates one", dir, dir)
			}

			if err := vars.load(cmd, dir); err != nil {
				return err
			}

			site, err := findFreeAddress(listen, cmd.Flags().Changed("listen"))
			if err != nil {
				return err
			}
			admin, err := findDevAdminAddress(cmd)
			if err != nil {
				return err
			}

			d := &dev{dir: dir, vars: &vars, site: site, admin: admin, screen: newScreen(cmd.OutOrStdout())}
			return d.run(cmd.Context())
		},
	}

	cmd.Flags().StringVar(
		&listen, "listen", devSite,
		"`address` to listen on; if the default port is in use, the next free one is chosen",
	)
	cmd.Flags().StringSliceVar(
		&vars.allowed, "env", nil,
		"environment `variable` that {env.…} may expand in any value, and that modules can read; may be repeated",
	)
	vars.addFlags(cmd, session.EnvironmentForValues)
	return cmd
}

// findDevAdminAddress returns a free address for the admin API: that of the --admin flag, or else one from devAdmin on.
func findDevAdminAddress(cmd *cobra.Command) (string, error) {
	addr := devAdmin
	isExplicit := cmd.Flags().Changed("admin")
	if isExplicit {
		addr, _ = cmd.Flags().GetString("admin") // a global flag, so this cannot fail
		addr = strings.TrimPrefix(addr, "http://")
	}
	return findFreeAddress(addr, isExplicit)
}

// findFreeAddress returns addr if it is free to listen on. Otherwise it tries the following 100 ports, unless the user
// chose addr explicitly. The returned address is not kept open.
func findFreeAddress(addr string, isExplicit bool) (string, error) {
	host, portText, err := net.SplitHostPort(addr)
	port, portErr := strconv.Atoi(portText)
	if err != nil || portErr != nil {
		return "", fmt.Errorf("%q is not an address such as %s", addr, devSite)
	}

	const maxFollowingPorts = 100
	for next := port; ; next++ {
		addr := net.JoinHostPort(host, strconv.Itoa(next))
		l, err := net.Listen("tcp", addr) //nolint:noctx // it is closed at once
		if err == nil {
			bound := l.Addr().(*net.TCPAddr).Port // the system's choice, if the port is 0
			return net.JoinHostPort(host, strconv.Itoa(bound)), l.Close()
		}

		if isExplicit {
			return "", fmt.Errorf("%w; specify another address, or omit it to use the next free port", err)
		}
		if next == port+maxFollowingPorts {
			return "", err
		}
	}
}

// dev holds the state of `caddy dgate dev`, which runs a local gateway from the resource files in dir.
type dev struct {
	dir         string
	vars        *variables
	site, admin string // listen addresses
	screen      *screen
	imported    watch.Set // the files that resources name, and that modules import
	hasApplied  bool      // whether the files have been applied at least once
}

// run starts Caddy, and applies the resource files whenever they change, until the process is interrupted.
func (d *dev) run(ctx context.Context) error {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()

	config, err := d.prepareConfig()
	if err != nil {
		return err
	}

	caddy.RegisterModule(logWriter{d.screen}) // registered here, so that the module exists only in the dev command
	caddy.BufferedLog()                       // buffer log entries until the configured log is open
	const forceReload = true
	if err := caddy.Load(config, forceReload); err != nil {
		return err
	}

	d.screen.print(fmt.Sprintf(
		"http://%s serves %s; changes are applied on save. Press Ctrl+C to stop.", d.site, d.dir,
	))
	if d.admin != devAdmin {
		d.screen.print("manage it with dgate-cli --admin http://" + d.admin)
	}
	// Without --admin, DGATE_ADMIN_API could select another gateway.
	d.screen.print("for the console, run caddy dgate console --admin http://" + connectAddress(d.admin))

	// Note the state of the files before applying them, so that the watcher notices an edit in between.
	initialStamps := d.fileStamps()
	d.apply(ctx)
	watcher := watch.Start(devPollInterval, initialStamps, d.fileStamps, d.apply)

	<-ctx.Done()
	d.screen.print("") // start a new line after the terminal's ^C
	watcher.Stop()
	return caddy.Stop()
}

// prepareConfig returns the JSON configuration for the development server. It also creates the server's data directory
// inside d.dir, with a .gitignore file.
func (d *dev) prepareConfig() ([]byte, error) {
	dataDir, err := filepath.Abs(filepath.Join(d.dir, devDataDir))
	if err != nil {
		return nil, err
	}

	if err := os.MkdirAll(dataDir, 0o700); err != nil {
		return nil, err
	}
	err = writeNewFile(filepath.Join(dataDir, ".gitignore"), []byte("*\n"))
	if err != nil && !errors.Is(err, os.ErrExist) {
		return nil, err
	}

	type object map[string]any
	server := object{
		"listen":          []string{d.site},
		"automatic_https": object{"disable": true},
		"logs":            object{},
		"routes":          []object{{"handle": []object{{"handler": "dgate"}}}},
	}
	return json.Marshal(object{
		"admin":   object{"listen": d.admin, "config": object{"persist": false}},
		"storage": object{"module": "file_system", "root": filepath.Join(dataDir, "caddy")},
		"logging": object{
			"logs": object{
				"default": object{"writer": object{"output": logOutput}, "encoder": object{"format": "json"}},
			},
		},
		"apps": object{
			"dgate": object{"data_dir": filepath.Join(dataDir, "data"), "env": d.vars.allowed},
			"http":  object{"grace_period": "1s", "servers": object{"dev": server}},
		},
	})
}

// fileStamps returns the stamps used to detect file changes. They cover the resource files, and the files that
// resources name or modules import, even outside the directory. Other files are left out, because one of them may be
// this command's output.
func (d *dev) fileStamps() []watch.Stamp {
	return append(watch.StampsBelow(manifest.IsResourceFileName, d.dir), d.imported.Stamps()...)
}
