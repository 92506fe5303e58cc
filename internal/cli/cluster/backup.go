package cluster

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"filippo.io/age"
	"filippo.io/age/armor"
	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/lib/atomicfile"
	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// stdio is the file name that stands for standard input or output.
const stdio = "-"

// backupCommand returns the command that downloads a backup to a file or standard output, optionally encrypted with
// age.
func (s *commands) backupCommand() *cobra.Command {
	var file string
	var ageArgs []string
	var force bool
	cmd := &cobra.Command{
		Use:     "backup",
		Short:   "Back up the store to a file",
		GroupID: session.GroupNode,
		Long: `Write a consistent backup of resources, documents, secrets, certificates and usage.
Works on any node, even without a leader. Secrets stay encrypted, and the keys
are not in the backup: keep a separate copy of encryption_key, the cluster secret
or the encryption.key file.

--age encrypts the backup to an age recipient before it is written. The server
never sees the matching identity.`,
		Example: "  " + s.ProgramName + " backup -o dgate.backup\n" +
			"  " + s.ProgramName +
			" backup --age age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p -o dgate.backup.age",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.runBackup(cmd, file, ageArgs, force)
		},
	}

	// This hides the global flag --output, because a backup has no output formats.
	cmd.Flags().StringVarP(&file, "output", "o", "", "output `file`; standard output if omitted or -")
	cmd.Flags().StringArrayVar(
		&ageArgs, "age", nil, "encrypt to this age `recipient` or recipients file; may be repeated",
	)
	cmd.Flags().BoolVar(&force, "force", false, "overwrite an existing file")
	_ = cmd.RegisterFlagCompletionFunc("output", fileCompletion)
	_ = cmd.RegisterFlagCompletionFunc("age", fileCompletion)
	return cmd
}

// runBackup writes a backup to file, or to standard output for "" and "-". ageArgs are the values of --age.
func (s *commands) runBackup(cmd *cobra.Command, file string, ageArgs []string, force bool) error {
	recipients, err := parseRecipients(ageArgs)
	if err != nil {
		return err
	}

	client, err := s.NewClient(cmd.Flags().Changed)
	if err != nil {
		return err
	}
	defer client.Close()

	writeBackup := func(w io.Writer) error { return s.downloadBackup(cmd, client, recipients, w) }
	if file != "" && file != stdio {
		return writeAtomically(file, force, writeBackup)
	}
	if session.IsTerminal(s.Stdout) {
		return errors.New("a backup is binary: write it to a file with -o <file>")
	}
	return writeBackup(s.Stdout)
}

func fileCompletion(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveDefault
}

// downloadBackup downloads a backup to w. It encrypts it if there are recipients.
func (s *commands) downloadBackup(
	cmd *cobra.Command,
	client *adminclient.Client,
	recipients []age.Recipient,
	w io.Writer,
) error {
	progress := s.newByteCounter("backup")
	defer progress.Clear()

	out := io.WriteCloser(nopCloser{w})
	if len(recipients) > 0 {
		encrypted, err := age.Encrypt(w, recipients...)
		if err != nil {
			return fmt.Errorf("encrypt: %w", err)
		}
		out = encrypted
	}

	// A backup has secrets, so it is requested with POST.
	call := adminclient.Call{Method: http.MethodPost, Path: []string{"cluster", "backup"}}
	header, err := client.Download(cmd.Context(), call, io.MultiWriter(out, progress))
	if err == nil {
		err = out.Close() // this writes the end of the encryption
	}
	if err != nil {
		return err
	}

	progress.printTotal(", as of index " + display.SafeLine(header.Get("X-DGate-Index")))
	return nil
}

type nopCloser struct{ io.Writer }

func (nopCloser) Close() error { return nil }

// parseRecipients parses the values of --age, each of which is a recipient or the name of a recipients file.
func parseRecipients(texts []string) ([]age.Recipient, error) {
	var all []age.Recipient
	for _, value := range texts {
		recipientsText := value
		errorPrefix := "--age"
		if !strings.HasPrefix(value, "age1") {
			data, err := readKeyFile(value)
			if err != nil {
				return nil, fmt.Errorf(
					"--age %s is neither a recipient (age1…) nor a recipients file: %w", display.SafeLine(value), err,
				)
			}
			recipientsText = string(data)
			errorPrefix = "--age " + display.SafeLine(value)
		}

		//nolint:staticcheck // its successor refuses the X25519 recipients that age-keygen makes by default
		found, err := age.ParseRecipients(strings.NewReader(recipientsText))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", errorPrefix, err)
		}
		all = append(all, found...)
	}
	return all, nil
}

// readKeyFile reads an age key file. It may be UTF-16, which is what > writes in Windows PowerShell.
func readKeyFile(name string) ([]byte, error) {
	data, err := os.ReadFile(filepath.Clean(name))
	if err != nil {
		return nil, err
	}
	if data, err = text.DecodeToUTF8(data); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return data, nil
}

// writeAtomically creates a file with the output of write. After an error, it leaves no partial file. It replaces an
// existing file only if force is set.
func writeAtomically(name string, force bool, write func(io.Writer) error) error {
	if _, err := os.Lstat(name); err == nil && !force {
		return fmt.Errorf("%s exists; use --force to overwrite it", name)
	}

	temp := filepath.Join(filepath.Dir(name), "."+filepath.Base(name)+"."+rand.Text()[:10])
	return atomicfile.Stream(name, atomicfile.Options{Temp: temp, NoReplace: !force}, func(f *os.File) error {
		buffered := bufio.NewWriterSize(f, 1<<20)
		if err := write(buffered); err != nil {
			return err
		}
		return buffered.Flush()
	})
}

// restoreCommand returns the command that replaces all stored data with a backup. Without --yes, it first shows a
// preview and asks.
func (s *commands) restoreCommand() *cobra.Command {
	var identityFile string
	var yes bool
	cmd := &cobra.Command{
		Use:     "restore <file>",
		Short:   "Restore the store from a backup",
		GroupID: session.GroupNode,
		Long: `Replace all stored data with a backup, on all nodes. Cluster membership does not
change, nor do the lists of instances. A backup that is corrupt or incomplete, or
whose secrets the node cannot decrypt, changes nothing.

What you have revoked since the backup stays revoked, unless you pass
--credentials restore. The command names that, and the keys, tokens and secrets
that it brings back. Without --yes, it does so first, and then asks for
confirmation in a terminal, or fails without restoring anything.

To decrypt the restored secrets, a node needs the keys that were in use when the
backup was made: list the old encryption_key after the new one, or put the old
cluster secret in secret_previous.

If those keys are lost, --drop-unreadable leaves out the secrets, certificates and
CAs that the node cannot decrypt, and lists them. To repair a store that already
has such values, back it up, and restore that backup with this flag.`,
		Example: "  " + s.ProgramName + " restore dgate.backup --yes\n  " + s.ProgramName +
			" restore dgate.backup.age --identity key.txt --yes",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: fileCompletion,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := s.CheckOutputFormat(nil); err != nil { // nil: there is no source code to print
				return err
			}

			if !yes {
				if err := s.confirmRestore(cmd, args[0], identityFile); err != nil {
					return err
				}
			}
			const preview = false
			return s.uploadBackup(cmd, args[0], identityFile, preview)
		},
	}

	cmd.Flags().StringVar(&identityFile, "identity", "", "age identity `file` to decrypt the backup with")
	cmd.Flags().Bool("drop-unreadable", false, "leave out the secrets and certificates whose encryption key is lost")
	cmd.Flags().String("credentials", "", "`restore|keep` what was revoked since the backup (default keep)")
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm that all stored data is replaced")
	_ = cmd.RegisterFlagCompletionFunc("identity", fileCompletion)
	choices := cobra.FixedCompletions([]string{"restore", "keep"}, cobra.ShellCompDirectiveNoFileComp)
	_ = cmd.RegisterFlagCompletionFunc("credentials", choices)
	return cmd
}

// confirmRestore previews a restore, and then asks for confirmation. It returns an error if it cannot ask.
func (s *commands) confirmRestore(cmd *cobra.Command, name, identityFile string) error {
	const effect = "restore replaces every resource, document and secret on all nodes"
	unconfirmed := errors.New(effect + "; back up the current data, then confirm with --yes")

	const preview = true
	err := s.uploadBackup(cmd, name, identityFile, preview)

	// Standard input cannot deliver the backup a second time, and only a terminal can confirm.
	if err != nil || name == stdio || !session.IsTerminal(s.Stdin) {
		return errors.Join(err, unconfirmed)
	}
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() { // a pipe cannot be read again
		return unconfirmed
	}

	fmt.Fprintln(s.Stderr, effect)
	const hasYesFlag = false
	return s.Confirm(hasYesFlag)
}

// uploadBackup sends the backup in the file name to be restored or previewed, and prints the warnings of the response.
// identityFile names the age identity file that decrypts the backup, or is "".
func (s *commands) uploadBackup(cmd *cobra.Command, name, identityFile string, preview bool) error {
	input := s.Stdin
	if name != stdio {
		f, err := os.Open(filepath.Clean(name))
		if err != nil {
			return err
		}
		defer f.Close() //nolint:errcheck // it was only read
		input = f
	}
	plain, err := decryptIfNeeded(input, identityFile)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}

	client, err := s.NewClient(cmd.Flags().Changed)
	if err != nil {
		return err
	}
	defer client.Close()

	title := "restore"
	if preview {
		title = "restore preview"
	}
	progress := s.newByteCounter(title)
	defer progress.Clear()

	options := restoreOptions{preview: preview}
	options.dropUnreadable, _ = cmd.Flags().GetBool("drop-unreadable") // restoreCommand defines these
	options.credentials, _ = cmd.Flags().GetString("credentials")

	response, err := client.Upload(cmd.Context(), options.call(), io.TeeReader(plain, progress))
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}

	if preview {
		progress.printTotal("")
	} else {
		progress.printTotal(", at index " + display.SafeLine(response.Header.Get("X-DGate-Index")))
	}

	s.printRestoreWarnings(response.Findings())
	if options.dropUnreadable {
		return s.printDropped(response, preview)
	}
	return nil
}

// printRestoreWarnings prints the warnings of a restore.
func (s *commands) printRestoreWarnings(warnings lint.Findings) {
	for _, f := range warnings {
		f.Message = display.SafeLine(f.Message)
		s.Warn(f)
	}
}

// printDropped lists what a restore with --drop-unreadable has left out, or would.
func (s *commands) printDropped(response *adminclient.Response, preview bool) error {
	var body struct {
		Data adminapi.Dropped `json:"data"`
	}
	if err := json.Unmarshal(response.Body, &body); err != nil {
		return fmt.Errorf("read the list of what is dropped: %w", err)
	}

	if len(body.Data.Dropped) == 0 {
		fmt.Fprintln(s.Stderr, "nothing in the backup is unreadable")
	}

	verb := "dropped"
	if preview {
		verb = "would drop"
	}
	for _, dropped := range body.Data.Dropped {
		fmt.Fprintln(s.Stderr, verb, display.SafeLine(dropped))
	}
	return nil
}

// restoreOptions select the variant of a restore.
type restoreOptions struct {
	preview        bool
	dropUnreadable bool
	credentials    string
}

// call returns the call that restores a backup, or previews that.
func (o restoreOptions) call() adminclient.Call {
	call := adminclient.Call{Method: http.MethodPost, Path: []string{"cluster", "restore"}, Query: url.Values{}}
	if o.credentials != "" {
		call.Query.Set("credentials", o.credentials)
	}

	switch {
	case o.dropUnreadable:
		call.Path = append(call.Path, "drop-unreadable")
		call.Query.Set("dryRun", strconv.FormatBool(o.preview))
	case o.preview:
		call.Path = append(call.Path, "preview")
	}
	return call
}

// These begin a file that age has encrypted, in its binary and its text form.
const (
	ageHeader      = "age-encryption.org/"
	ageArmorHeader = armor.Header
)

// decryptIfNeeded returns a reader of the plain backup. identityFile names an age identity file. It is required for an
// encrypted backup, and must be "" for a plain one.
func decryptIfNeeded(from io.Reader, identityFile string) (io.Reader, error) {
	buffered := bufio.NewReaderSize(from, 1<<16)
	start, err := buffered.Peek(len(ageArmorHeader))
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}

	armored := bytes.HasPrefix(start, []byte(ageArmorHeader))
	encrypted := armored || bytes.HasPrefix(start, []byte(ageHeader))
	switch {
	case !encrypted && identityFile != "":
		return nil, errors.New("it is not encrypted with age: omit --identity")
	case !encrypted:
		return buffered, nil
	case identityFile == "":
		return nil, errors.New("it is encrypted with age: specify the identity file with --identity")
	}

	keys, err := readKeyFile(identityFile)
	if err != nil {
		return nil, err
	}
	identities, err := age.ParseIdentities(bytes.NewReader(keys))
	if err != nil {
		return nil, fmt.Errorf("--identity %s: %w", identityFile, err)
	}

	source := io.Reader(buffered)
	if armored {
		source = armor.NewReader(buffered)
	}
	plain, err := age.Decrypt(source, identities...)
	if err != nil {
		return nil, fmt.Errorf("decrypt with %s: %w", identityFile, err)
	}
	return plain, nil
}
