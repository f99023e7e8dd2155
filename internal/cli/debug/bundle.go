// Package debug has varve debug, which collects a bundle for a bug report.
package debug

import (
	"archive/zip"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"varve/internal/base/textfmt"
	"varve/internal/base/textinput"
	configcmd "varve/internal/cli/config"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/cli/version"
	"varve/internal/client/kafkaclient"
	"varve/internal/client/kafkaops"
	"varve/internal/config"
	"varve/internal/config/configfile"
	"varve/internal/config/environ"
)

// maxLogBytes is how much of the end of each log, and of each page of a broker, a bundle has.
const maxLogBytes = 16 << 20

const debugBundleLong = `Write what somebody needs to look into a problem into a zip file.

From the brokers it has their state, settings and log directories, the topics, the groups with their offsets, the names
of users, the ACLs and the quotas. --config adds the settings of this machine's broker, --http metrics and goroutines,
and --log the end of a log. What cannot be had is named, and the rest is written.

It has no records, and no passwords, keys or tokens. It does have the names of topics, groups, users and hosts.`

// bundleOptions are the flags and the state of varve debug bundle.
type bundleOptions struct {
	connect.Flags
	path, config string
	pages, logs  []string

	client  *kafkaclient.Config
	broker  *config.Broker // nil: there is no --config
	hosts   []string       // of the brokers that client has told of
	secrets redactor
	archive *zip.Writer
	says    io.Writer // gets a line for each part
	missing map[string]string
	found   int // parts
}

// Command returns varve bundle.
func Command() *cobra.Command {
	var b bundleOptions
	bundle := &cobra.Command{
		Use:   "bundle",
		Short: "Write the state of a cluster into a zip file, without records and secrets",
		Long:  debugBundleLong,
		Example: `  varve debug bundle
  journalctl -u varve > varve.log; varve debug bundle --config /etc/varve/varve.yaml --log varve.log`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return b.run(cmd) },
	}
	b.AddFlags(bundle)
	flags := bundle.Flags()
	flags.StringVarP(&b.path, "output", "o", "", "the file to write (default varve-bundle-TIME.zip)")
	flags.StringVar(&b.config, "config", "", "configuration file of a broker; without other flags, log in as that one")
	flags.StringArrayVar(&b.pages, "http", nil, "HTTP address of a broker, as http://broker-1:9644; may be repeated")
	flags.StringArrayVar(&b.logs, "log", nil, "file with a broker's log; may be repeated")

	cmd := &cobra.Command{Use: "debug", Short: "Collect what helps to look into a problem"}
	cmd.AddCommand(bundle)
	return cmd
}

func (b *bundleOptions) run(cmd *cobra.Command) error {
	settings, err := b.readSettings(cmd.Context())
	if err != nil {
		return err
	}
	b.path = cmp.Or(b.path, "varve-bundle-"+time.Now().UTC().Format("20060102T150405Z")+".zip")
	file, err := os.OpenFile(b.path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("%w: --output names another file", err)
	}

	b.archive = zip.NewWriter(file)
	b.says = cmd.ErrOrStderr()
	b.missing = map[string]string{}
	err = errors.Join(b.collect(cmd.Context(), settings), b.archive.Close(), file.Close())
	if err != nil {
		_ = os.Remove(b.path) // it is of no use
		return err
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "wrote %s: %d parts, %d missing\n", textfmt.Printable(b.path), b.found,
		len(b.missing))
	return err
}

// readSettings reads how to connect, and learns all secrets that this machine knows. It returns the
// settings of --config, or nil.
func (b *bundleOptions) readSettings(ctx context.Context) (settings []configcmd.ShownSetting, err error) {
	// The current profile may be that of another cluster than the one of --config. Then the bundle
	// does not log in with its password, but still hides it.
	if current, err := new(b.Flags).Read(ctx); err == nil {
		_, password := current.Login()
		b.secrets.learn(password)
	}
	b.IgnoresCurrent = b.config != ""
	if b.client, err = b.Read(ctx); err != nil {
		return nil, err
	}
	_, password := b.client.Login()
	b.secrets.learn(password)
	b.secrets.learnEnvironment(environ.From(ctx))

	// Without a file, the environment may still be that of a broker.
	found, err := configfile.Find(ctx, b.config)
	if err != nil {
		return nil, err
	}
	b.secrets.learnSettings(found.Set)
	if text, err := os.ReadFile(found.Set["varve.metadata.password.file"]); err == nil {
		b.secrets.learn(strings.TrimSpace(string(text)))
		decoded, _ := textinput.Secret("", text) // if it is no text, its bytes are the password
		b.secrets.learn(decoded)
	}
	if b.config == "" {
		return nil, nil
	}

	// A broker that does not start is a reason for a bundle, so wrong settings count as not given.
	b.broker, _ = config.Examine(found.Set)
	return configcmd.SettingsInForce(b.broker, found, nil, true), nil
}

// collect writes all parts. It returns an error if the file cannot be written, or has nothing.
func (b *bundleOptions) collect(ctx context.Context, settings []configcmd.ShownSetting) error {
	parts, closeClient := b.clusterParts(ctx)
	defer closeClient()
	if settings != nil {
		parts = append(parts, bundlePart{"settings.json", func(context.Context) (any, error) { return settings, nil }})
	}
	for i, address := range b.pages {
		parts = append(parts, b.pagePart(fmt.Sprintf("http-%d/metrics.txt", i+1), address, "/metrics"),
			b.pagePart(fmt.Sprintf("http-%d/goroutines.txt", i+1), address, "/debug/pprof/goroutine?debug=1"))
	}
	for i, path := range b.logs {
		parts = append(parts, bundlePart{fmt.Sprintf("log-%d/%s", i+1, filepath.Base(path)),
			func(context.Context) (any, error) { return readLogEnd(path) }})
	}

	for _, part := range parts {
		if err := b.add(ctx, part); err != nil {
			return err
		}
	}
	if b.found == 0 {
		return errors.New("nothing could be collected")
	}
	return b.write("about.json", map[string]any{"version": version.Current(), "go": runtime.Version(),
		"platform": runtime.GOOS + "/" + runtime.GOARCH, "time": time.Now().UTC(), "missing": b.missing})
}

// add writes a part, or notes why it is missing.
func (b *bundleOptions) add(ctx context.Context, part bundlePart) error {
	own, cancel := context.WithTimeout(ctx, connect.RequestTimeout)
	defer cancel()
	content, err := part.read(own)
	if ctx.Err() != nil {
		return errors.New("interrupted, no bundle is written")
	}
	if err != nil {
		b.missing[part.name] = b.secrets.redact(kafkaops.Reason(err))
		fmt.Fprintln(b.says, textfmt.Printable("missing "+part.name+": "+b.missing[part.name]))
		return nil
	}
	b.found++
	fmt.Fprintln(b.says, textfmt.Printable("added   "+part.name))
	return b.write(part.name, content)
}

// write is the only way into the archive, so nothing gets past the redactor. content is a text, or
// becomes JSON.
func (b *bundleOptions) write(name string, content any) error {
	text, isText := content.(string)
	if !isText {
		encoded, err := output.ToJSON(content, "  ")
		if err != nil {
			return err
		}
		text = string(encoded) + "\n"
	}
	entry, err := b.archive.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: time.Now()})
	if err != nil {
		return err
	}
	_, err = io.WriteString(entry, b.secrets.redact(text))
	return err
}

// readLogEnd returns the last whole lines of a file. Half a line might have half a secret, which
// the redactor does not know.
func readLogEnd(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()

	_, err = file.Seek(-maxLogBytes, io.SeekEnd)
	isCut := err == nil // a shorter file, and a pipe, are read from their beginning
	text, err := io.ReadAll(file)
	if isCut || len(text) > maxLogBytes {
		_, lines, _ := strings.Cut(string(text[max(0, len(text)-maxLogBytes):]), "\n")
		return lines, err
	}
	return string(text), err
}
