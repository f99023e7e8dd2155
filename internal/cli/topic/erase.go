package topic

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"os/user"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/spf13/cobra"

	"varve/internal/admin"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/config"
	"varve/internal/feature"
	"varve/internal/textfmt"
	"varve/internal/wait"
	"varve/metadata"
	"varve/metadata/postgres"
)

const (
	// maxErasedKeys bounds the keys of one erasure: every broker holds their sums in memory.
	maxErasedKeys = 100_000
	// erasurePollInterval is how often the command asks Postgres how far the brokers have come.
	erasurePollInterval = 200 * time.Millisecond
	// The command says what it waits for when that changes, but at most every erasureProgressMin.
	// It repeats itself after erasureProgressMax.
	erasureProgressMin = time.Second
	erasureProgressMax = time.Minute
)

// topicEraseLong is the help of varve topic erase.
const topicEraseLong = `Erase all records with some keys for good, on the brokers' disks and in the bucket.

All other records keep their offsets. Brokers and clients run meanwhile. Records with these keys that are written later
stay. Nothing brings the erased ones back: no restore, and no backup.

The brokers do the work, and read the whole topic for it: erase many keys at once. The command waits until every broker
is done, and prints a receipt. If it is interrupted, the brokers go on. The same command waits for them again, and
--receipt does so without the keys. Postgres gets salted hashes of the keys, and forgets them at the end.

If no topic has the name, the keys are erased in the deleted one that varve topic restore would bring back. It stays
deleted, and no client can read it meanwhile.

Exit code 0: the topic has none of these records any more; 1: not yet, or another topic still needs an object that has
some.`

// An eraseOptions is one run of varve topic erase.
type eraseOptions struct {
	topic    string
	keys     []string
	keysFile string
	encoding string
	receipt  string
	deleted  string
	dryRun   bool
	timeout  time.Duration
	confirm  output.Confirmation
	output   output.Format

	cmd   *cobra.Command
	store *postgres.Store
}

func topicEraseCommand() *cobra.Command {
	var src connect.PostgresFlags
	var e eraseOptions
	cmd := &cobra.Command{
		Use:   "erase TOPIC",
		Short: "Erase all records with some keys for good, on the brokers' disks and in the bucket",
		Long:  topicEraseLong,
		Example: `  varve topic erase customers --key customer-4711 --dry-run --config /etc/varve/varve.yaml
  varve topic erase customers --key customer-4711 --key customer-815 --config /etc/varve/varve.yaml
  varve topic erase customers --keys-file keys.txt --key-encoding hex --format json --config /etc/varve/varve.yaml`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			e.topic = args[0]
			e.cmd = cmd
			keys, err := e.checkFlags()
			if err != nil {
				return err
			}
			return src.WithStore(cmd.Context(), func(_ *config.Broker, store *postgres.Store) error {
				e.store = store
				return e.run(cmd.Context(), keys)
			})
		},
	}

	src.AddFlags(cmd)
	e.confirm.AddFlag(cmd)
	e.output.AddFlag(cmd)
	flags := cmd.Flags()
	flags.StringArrayVar(&e.keys, "key", nil, "a key whose records are erased; may be repeated")
	flags.StringVar(&e.keysFile, "keys-file", "", "file with a key on each line; -: standard input")
	flags.StringVar(&e.encoding, "key-encoding", "text", "how the keys are written: text, hex or base64")
	flags.BoolVar(&e.dryRun, "dry-run", false, "only show where the bucket and the leaders have such records")
	flags.StringVar(&e.receipt, "receipt", "", "id of an earlier erasure: wait for its end, and print its receipt")
	flags.StringVar(&e.deleted, "deleted", "", "erase in the deleted topic of this name that has this id")
	flags.DurationVar(&e.timeout, "timeout", 0, "stop waiting after this time, such as 30m; the brokers go on")
	return cmd
}

// checkFlags returns the keys that the flags name: none with --receipt.
func (e *eraseOptions) checkFlags() ([][]byte, error) {
	if err := e.output.Check(); err != nil {
		return nil, err
	}
	if e.timeout < 0 {
		return nil, errors.New("--timeout is a time such as 30m, or 0 for no limit")
	}
	if e.receipt == "" {
		return e.readKeys()
	}
	if len(e.keys) > 0 || e.keysFile != "" || e.dryRun || e.deleted != "" {
		return nil, errors.New("--receipt is about an earlier erasure: leave out --key, --keys-file, --deleted and " +
			"--dry-run")
	}
	return nil, nil
}

// keyDecoders read a key, by --key-encoding.
var keyDecoders = map[string]func(string) ([]byte, error){
	"text":   func(text string) ([]byte, error) { return []byte(text), nil },
	"hex":    hex.DecodeString,
	"base64": base64.StdEncoding.DecodeString,
}

// readKeys returns the keys of --key and --keys-file. No error quotes a key: errors get into logs.
func (e *eraseOptions) readKeys() (keys [][]byte, err error) {
	decode := keyDecoders[e.encoding]
	if decode == nil {
		return nil, fmt.Errorf("--key-encoding %s: take text, hex or base64", e.encoding)
	}
	for i, text := range e.keys {
		key, err := decode(text)
		switch {
		case text == "":
			return nil, fmt.Errorf("--key number %d is empty: is a variable of the shell not set?", i+1)
		case err != nil:
			return nil, fmt.Errorf("--key number %d is not %s", i+1, e.encoding)
		}
		keys = append(keys, key)
	}

	lines, err := e.readKeysFile()
	if err != nil {
		return nil, fmt.Errorf("--keys-file: %w", err)
	}
	for i, line := range lines {
		key, err := decode(strings.TrimSuffix(line, "\r"))
		if err != nil {
			return nil, fmt.Errorf("line %d of --keys-file is not %s", i+1, e.encoding)
		}
		if len(key) > 0 {
			keys = append(keys, key)
		}
	}

	switch {
	case len(keys) == 0:
		return nil, errors.New("no key is given: name one with --key, or a file that has some with --keys-file")
	case len(keys) > maxErasedKeys:
		return nil, fmt.Errorf("%d keys are too many: erase at most %d at a time", len(keys), maxErasedKeys)
	}
	return keys, nil
}

// readKeysFile returns the lines of --keys-file, if it is given.
func (e *eraseOptions) readKeysFile() ([]string, error) {
	var text []byte
	var err error
	switch e.keysFile {
	case "":
	case "-":
		text, err = io.ReadAll(e.cmd.InOrStdin())
	default:
		text, err = os.ReadFile(e.keysFile)
	}

	// A spreadsheet may begin its file with a byte order mark. The first key would match nothing.
	return strings.Split(string(bytes.TrimPrefix(text, []byte("\uFEFF"))), "\n"), err
}

// tell writes a line for the person who waits. Standard output has only the receipt.
func (e *eraseOptions) tell(format string, args ...any) {
	fmt.Fprintln(e.cmd.ErrOrStderr(), textfmt.Printable(fmt.Sprintf(format, args...)))
}

func (e *eraseOptions) run(ctx context.Context, keys [][]byte) error {
	id, err := e.begin(ctx, keys)
	if err != nil {
		return err
	}
	defer func() { _ = e.store.PutAwayErased(context.WithoutCancel(ctx)) }() // else the brokers do it
	if e.dryRun {
		defer func() { _ = e.store.DropDryRun(context.WithoutCancel(ctx), id) }() // else a later erasure does it
	}

	state, err := e.await(ctx, id)
	if err != nil {
		return err
	}
	r, err := readReceipt(ctx, e.store, state)
	if err != nil {
		return err
	}
	if err := r.print(e.cmd.OutOrStdout(), e.output); err != nil {
		return err
	}
	return r.failure()
}

// begin returns the id of the erasure to wait for: that of --receipt, or one for keys.
func (e *eraseOptions) begin(ctx context.Context, keys [][]byte) (uuid.UUID, error) {
	if e.receipt != "" {
		return e.findReceipt(ctx)
	}
	topic, called, err := e.checkCluster(ctx)
	if err != nil {
		return uuid.Nil, err
	}
	if !e.dryRun {
		err := e.confirm.Ask(e.cmd, fmt.Sprintf("Erase all records of %s from %s? Nothing brings them back.",
			textfmt.Count(metadata.NewKeySet(nil, keys).Len(), "key"), called))
		if err != nil {
			return uuid.Nil, err
		}
	}

	id, joined, err := e.store.AskErasure(ctx, postgres.ErasureRequest{Topic: topic, Keys: keys, DryRun: e.dryRun,
		By: whoAsks()})
	switch {
	case err != nil:
		return id, err
	case joined:
		e.tell("erasure %s of these keys is under way already; records that were written since it began stay", id)
	case !e.dryRun:
		e.tell("erasure %s has begun; the brokers go on with it if this command ends", id)
	}
	return id, nil
}

// findReceipt returns the id that --receipt names. Its topic may be gone, or have another name.
func (e *eraseOptions) findReceipt(ctx context.Context) (uuid.UUID, error) {
	unknown := fmt.Errorf("--receipt %s is no erasure: varve tier explain %s lists them", e.receipt, e.topic)
	id, err := uuid.Parse(e.receipt)
	if err != nil {
		return id, unknown
	}
	state, err := e.store.ErasureState(ctx, id)
	switch {
	case errors.Is(err, postgres.ErrNoErasure):
		return id, unknown
	case err == nil && state.Topic != e.topic:
		return id, fmt.Errorf("erasure %s was asked for in topic %s: give that name", id, state.Topic)
	}
	return id, err
}

// CheckCluster returns the topic and what people call it, or why nothing can be erased in it.
func (e *eraseOptions) checkCluster(ctx context.Context) (topic metadata.TopicID, called string, err error) {
	im, err := e.store.Snapshot(ctx)
	if err != nil {
		return topic, "", err
	}
	if err := im.CheckLevel(feature.Transactions); err != nil {
		return topic, "", fmt.Errorf("nothing can be erased yet: %w", err)
	}
	if t := im.ByName[e.topic]; t != nil && e.deleted == "" {
		return t.ID, "topic " + e.topic, nil
	}

	deleted, err := admin.DeletedTopics(ctx, e.store, e.topic)
	if err != nil {
		return topic, "", err
	}
	for _, t := range deleted {
		if e.deleted == "" || e.deleted == t.ID.String() {
			return t.ID, fmt.Sprintf("the topic %s that was deleted at %s", e.topic, textfmt.UTC(t.DeletedAt)), nil
		}
	}
	if e.deleted != "" {
		return topic, "", fmt.Errorf("--deleted %s is no deleted topic %s that can be restored", e.deleted, e.topic)
	}
	return topic, "", fmt.Errorf("there is no topic %s", e.topic)
}

// whoAsks names who runs the command, as the machine says it.
func whoAsks() string {
	name := "unknown"
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	host, _ := os.Hostname() // the name alone has to do
	return textfmt.Printable(name + "@" + host)
}

// await waits until an erasure has ended, or the time of --timeout is over, and returns how far it
// has come. It outlasts an outage of Postgres, as the brokers do.
func (e *eraseOptions) await(ctx context.Context, id uuid.UUID) (postgres.ErasureState, error) {
	began := time.Now()
	toldAt := began
	told := ""
	for {
		state, err := e.store.ErasureState(ctx, id)
		_, away := errors.AsType[*postgres.UnavailableError](err)
		late := e.timeout > 0 && time.Since(began) >= e.timeout
		switch {
		case ctx.Err() != nil:
			return state, e.interrupted(id)
		case errors.Is(err, postgres.ErrNoErasure):
			return state, fmt.Errorf("erasure %s is gone from Postgres, as by a failover: repeat the command", id)
		case err != nil && !away, late, err == nil && state.DoneAt != nil:
			return state, err
		}

		news := "waiting for Postgres"
		if !away {
			news = fmt.Sprintf("round %d, %s found: %s", state.Round, textfmt.Count(int(state.Found), "segment"),
				strings.Join(awaited(state), "; "))
		}
		if since := time.Since(toldAt); news != told && since >= erasureProgressMin || since >= erasureProgressMax {
			e.tell("%s", news)
			told = news
			toldAt = time.Now()
		}
		wait.Sleep(ctx, erasurePollInterval)
	}
}

// interrupted is the error of a command that was told to end while it waited.
func (e *eraseOptions) interrupted(id uuid.UUID) error {
	if e.dryRun {
		return output.ErrDeclined
	}
	return fmt.Errorf("the brokers go on: varve topic erase %s --receipt %s waits for them", e.topic, id)
}

// awaited says what an erasure that is under way waits for.
func awaited(s postgres.ErasureState) (what []string) {
	if !s.TopicExists {
		return []string{"the topic was deleted: if it can be restored, repeat the command with the keys"}
	}

	for _, b := range s.Brokers {
		switch {
		case b.Away && b.Round < s.Round && !s.DryRun:
			what = append(what, fmt.Sprintf("broker %d is away: start it, or destroy its disks and unregister it",
				b.ID))
		case b.Away:
		case b.Doing != "":
			what = append(what, fmt.Sprintf("broker %d, %s", b.ID, b.Doing))
		case b.Round < s.Round:
			what = append(what, fmt.Sprintf("broker %d has yet to answer", b.ID))
		}
	}

	behind := func(p metadata.ErasurePartition) bool { return p.BucketRound < s.Round }
	if i := slices.IndexFunc(s.Partitions, behind); i >= 0 && len(what) == 0 {
		what = append(what, fmt.Sprintf("partition %d has no leader that has answered", s.Partitions[i].Partition))
	}
	if s.Undeleted > 0 && !s.DryRun {
		what = append(what, fmt.Sprintf("the bucket still has the old objects of %s, which go 2 minutes after they "+
			"were replaced (or varve.metadata.standby.lag.ms)", textfmt.Count(int(s.Undeleted), "segment")))
	}
	if len(what) == 0 {
		what = append(what, "all brokers have finished this round")
	}
	return what
}
