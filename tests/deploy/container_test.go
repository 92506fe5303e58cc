//go:build deploy

package deploy

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// container describes a process with its own network, host name, root directory and user.
type container struct {
	Address, Hostname    string
	Entrypoint, Cmd, Env []string
	Dir                  string
	UID, GID             int
	ReadOnly             bool
	Mounts               []mount
}

type mount struct {
	Source, Target string
	ReadOnly       bool
}

// dgateImage returns the defaults that the last stage of the Dockerfile sets, with the Caddy under test:
// DGATE_CADDY, or else the test binary.
func dgateImage(t *testing.T) container {
	t.Helper()
	text := readFile(t, repository+"Dockerfile")
	stage := text[strings.LastIndex(text, "\nFROM "):]
	instruction := func(name string) string { return submatches(`(?m)^`+name+` (.*)`, stage)[0] }
	caddy, err := exec.LookPath(cmp.Or(os.Getenv("DGATE_CADDY"), "caddy"))
	check(t, err)

	c := container{
		Env: strings.Fields(instruction("ENV")), Dir: instruction("WORKDIR"),
		Mounts: append(libraries(), mount{caddy, instruction("COPY --from=build /src/caddy"), true}),
	}
	_, err = fmt.Sscanf(instruction("USER"), "%d:%d", &c.UID, &c.GID)
	check(t, errors.Join(err,
		json.Unmarshal([]byte(instruction("ENTRYPOINT")), &c.Entrypoint),
		json.Unmarshal([]byte(instruction("CMD")), &c.Cmd)))

	return c
}

// libraries returns the mounts for programs that are built with Go's default flags, and so need the C library.
func libraries() (mounts []mount) {
	for _, dir := range []string{"/lib", "/lib64"} {
		if _, err := os.Stat(dir); err == nil {
			mounts = append(mounts, mount{dir, dir, true})
		}
	}
	return mounts
}

func (c container) command() *exec.Cmd {
	spec, _ := json.Marshal(c)
	return exec.Command(
		"nsenter", "--net=/run/netns/"+c.Address, "unshare", "--mount", "--uts", "container", string(spec),
	)
}

// exec runs another command with the container's network and volumes, like kubectl exec.
func (c container) exec(args ...string) (string, error) {
	c.Entrypoint, c.Cmd = nil, args
	return output(c.command())
}

// process is a running container.
type process struct {
	cmd    *exec.Cmd
	exited chan struct{} // closed after err is set
	err    error
}

func startProcess(cmd *exec.Cmd, log io.Writer) (*process, error) {
	p := &process{cmd: cmd, exited: make(chan struct{})}
	p.cmd.Stdout, p.cmd.Stderr = log, log
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		p.err = p.cmd.Wait()
		close(p.exited)
	}()
	return p, nil
}

// stop sends SIGTERM, and SIGKILL after the grace period. It returns an error unless the exit code is 0.
func (p *process) stop(grace time.Duration) error {
	p.cmd.Process.Signal(syscall.SIGTERM)
	defer time.AfterFunc(grace, func() { p.cmd.Process.Kill() }).Stop()
	<-p.exited
	return p.err
}

// enterContainer is the command "container". It builds the root directory and becomes the container's process.
func enterContainer() {
	var c container
	err := json.Unmarshal([]byte(os.Args[1]), &c)
	if err == nil {
		err = c.enter()
	}
	fmt.Fprintln(os.Stderr, "container:", err)
	os.Exit(125) //nolint:forbidigo // this is the main function of a command
}

func (c container) enter() error {
	const root = "/run/root"
	if err := errors.Join(os.MkdirAll(root, 0o755), unix.Mount("tmpfs", root, "tmpfs", 0, "mode=755")); err != nil {
		return err
	}

	system := []mount{
		{"/proc", "/proc", false},
		{"/dev/null", "/dev/null", false},
		{"/dev/urandom", "/dev/urandom", false},
		{namesDir, namesDir, true},
	}

	for _, m := range slices.Concat(system, c.Mounts) {
		if err := m.bind(root); err != nil {
			return fmt.Errorf("mount %s: %w", m.Target, err)
		}
	}

	err := errors.Join(
		os.MkdirAll(root+c.Dir, 0o755),
		os.MkdirAll(root+"/etc", 0o755),
		os.Symlink(namesDir+"/hosts", root+"/etc/hosts"),
	)
	if c.ReadOnly {
		err = errors.Join(err, unix.Mount("", root, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, ""))
	}

	const path = "/usr/bin:/bin"
	if err := errors.Join(
		err, unix.Sethostname([]byte(c.Hostname)), unix.Chroot(root), os.Chdir(c.Dir), os.Setenv("PATH", path),
		syscall.Setgroups(nil), syscall.Setgid(c.GID), syscall.Setuid(c.UID),
	); err != nil {
		return err
	}

	args := slices.Concat(c.Entrypoint, c.Cmd)
	program, err := exec.LookPath(args[0])
	if err != nil {
		return err
	}
	return syscall.Exec(program, args, append(c.Env, "PATH="+path, "HOME=/home/nonroot"))
}

func (m mount) bind(root string) error {
	info, err := os.Stat(m.Source)
	if err != nil {
		return err
	}

	target := root + m.Target
	if info.IsDir() {
		err = os.MkdirAll(target, 0o755)
	} else {
		err = errors.Join(os.MkdirAll(filepath.Dir(target), 0o755), os.WriteFile(target, nil, 0o644))
	}

	err = errors.Join(err, unix.Mount(m.Source, target, "", unix.MS_BIND|unix.MS_REC, ""))
	if m.ReadOnly {
		err = errors.Join(err, unix.Mount("", target, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, ""))
	}
	return err
}

// volumeDir creates the directory of a volume, unless it exists.
func volumeDir(path string, uid, gid int, mode os.FileMode) error {
	if err := os.Mkdir(path, 0o700); errors.Is(err, os.ErrExist) {
		return nil
	} else if err != nil {
		return err
	}
	return errors.Join(os.Chown(path, uid, gid), os.Chmod(path, mode))
}
