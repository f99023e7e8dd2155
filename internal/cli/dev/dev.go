// Package dev has varve dev, which runs brokers with a Postgres of their own.
package dev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"varve/console"
	"varve/internal/base/logging"
	"varve/internal/broker"
	"varve/internal/cli/connect"
	"varve/internal/cli/pgserver"
	"varve/internal/cli/serve"
	"varve/internal/config"
	"varve/internal/config/configfile"
	"varve/internal/store/postgres"
)

// devOptions are the flags of `varve dev`.
type devOptions struct {
	data, listen, http string
	registry           string // empty: no port
	registryFallback   bool   // any port will do if that one is in use
	topics, sources    []string
	ephemeral          bool
	brokers            int
	secure             bool
	set                []string

	expose                            bool
	advertise, advertiseFile          string
	internalListen, internalAdvertise string

	given     map[string]string // by --set
	addresses []addresses       // of each broker

	security  *DevSecurity // nil: clients do not log in
	retention string       // of retentionSetting; empty: the built-in default

	movedBucket string // the URL to which varve tier move has taken the bucket, if it has

	metadataURL string
	chosen      []connect.Choice // where commands without flags go
}

// Command returns varve dev.
func Command() *cobra.Command {
	var o devOptions
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a broker, or several, with their own Postgres, for development and tests",
		Long: `Run a broker, or several, with their own Postgres, for development and tests.

It serves only this machine, unless you give --expose. It uses an installed Postgres, or downloads one once.
It takes settings from --set, and none from the environment. docs/development.md also shows it in containers.`,
		Example: `  varve dev
  varve dev --topic orders:8 --topic clicks
  varve dev --brokers 3
  varve dev --secure
  varve dev --set num.partitions=4 --set auto.create.topics.enable=false
  varve dev --expose --advertise laptop.example.com
  varve dev --data ./varve-data --listen 127.0.0.1:0 --http 127.0.0.1:0`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}

	cmd.Flags().StringVar(&o.data, "data", "varve-data", "directory of everything that is kept")
	cmd.Flags().IntVar(&o.brokers, "brokers", 1,
		"how many brokers; several are processes of their own, on the ports that follow")
	cmd.Flags().StringVar(&o.listen, "listen", "127.0.0.1:9092",
		"address of the Kafka listener; port 0 picks a free one")
	cmd.Flags().StringVar(&o.http, "http", "127.0.0.1:9644",
		"address of the console, /metrics, /livez, /readyz and /debug/pprof")
	cmd.Flags().StringVar(&o.registry, "registry", "127.0.0.1:8081",
		"address of the schema registry; without this flag, any free port if 8081 is in use; empty: none")
	cmd.Flags().StringArrayVar(&o.topics, "topic", nil, "create a topic, NAME or NAME:PARTITIONS; may be repeated")
	cmd.Flags().StringArrayVar(&o.sources, "source", nil,
		"a cluster for varve mirror create NAME: NAME=HOST:PORT, or NAME=FILE with client settings; may be repeated")
	cmd.Flags().BoolVar(&o.secure, "secure", false,
		"encrypt, have clients log in, and decide by ACLs what they may do; prints the settings of clients")
	cmd.Flags().BoolVar(&o.ephemeral, "ephemeral", false, "keep nothing: a temporary directory, removed at the end")
	cmd.Flags().StringArrayVar(&o.set, "set", nil, "`name=value` of a setting for all brokers; may be repeated")
	cmd.Flags().BoolVar(&o.expose, "expose", false,
		"let other machines and containers in: listen on 0.0.0.0, or the host of --listen; no login without --secure")
	cmd.Flags().StringVar(&o.advertise, "advertise", "",
		"`HOST[:PORT]` that clients of --listen are told, or one for each broker, with commas (default: the host name)")
	cmd.Flags().StringVar(&o.advertiseFile, "advertise-file", "",
		"wait for this `FILE`, and take --advertise from it: for a port that is mapped after the start")
	cmd.Flags().StringVar(&o.internalListen, "internal-listen", "",
		"address of a second Kafka listener, for clients in other containers")
	cmd.Flags().StringVar(&o.internalAdvertise, "internal-advertise", "",
		"`HOST[:PORT]` that clients of --internal-listen are told, like --advertise (default: the host name)")
	return cmd
}

// run starts Postgres and o.brokers brokers, and returns when the command's context has ended and
// they have stopped.
func (o devOptions) run(cmd *cobra.Command) (err error) {
	// Mistakes in the flags are told before anything is written.
	topics, err := broker.ParseTopics(o.topics)
	if err != nil {
		return err
	}
	o.registryFallback = !cmd.Flags().Changed("registry")
	if o.brokers < 1 || o.brokers > maxDevBrokers {
		return fmt.Errorf("--brokers %d: want 1 to %d", o.brokers, maxDevBrokers)
	}
	if err := o.checkAddresses(cmd.Flags()); err != nil {
		return err
	}
	log := logging.NewStderr()
	if err := o.parseGiven(log); err != nil {
		return err
	}

	// In a container, variables are the usual way to configure a broker. In a shell they are for another cluster.
	if ignored := configfile.SettingsInEnvironment(cmd.Context()); o.expose && len(ignored) > 0 {
		log.Warn("varve dev takes no settings from the environment",
			"hint", "use --set name=value in place of "+strings.Join(slices.Sorted(maps.Keys(ignored)), ", "))
	}
	if o.chosen, err = connect.Choices(cmd.Context()); err != nil {
		log.Warn("cannot tell which cluster other commands use", "error", err)
	}
	if o.ephemeral {
		if o.data, err = os.MkdirTemp("", "varve-dev-"); err != nil {
			return err
		}
		defer os.RemoveAll(o.data)
	}

	// The brokers' files and the printed lines name this directory. They are used from other
	// directories, too.
	if o.data, err = filepath.Abs(o.data); err != nil {
		return err
	}

	if err := o.loadRetention(); err != nil {
		return err
	}

	if err := o.writeSources(); err != nil {
		return err
	}

	pg, err := pgserver.Start(cmd.Context(), pgserver.Options{Dir: filepath.Join(o.data, "postgres"), Logger: log})
	if err != nil {
		return broker.UnlessCanceled(cmd.Context(), log, fmt.Errorf("starting Postgres in %s: %w", o.data, err))
	}
	defer func() { err = errors.Join(err, pg.Stop()) }()
	defer endWithPostgres(cmd, pg, &err)()
	o.metadataURL = pg.URL()

	// The brokers are started without a migration of their own, so the schema has to be there
	// before them.
	if _, err := postgres.Migrate(cmd.Context(), pg.URL(), "up", log); err != nil {
		return broker.UnlessCanceled(cmd.Context(), log, err)
	}
	if o.movedBucket, err = readMovedBucket(cmd.Context(), pg.URL()); err != nil {
		return broker.UnlessCanceled(cmd.Context(), log, err)
	}

	// Postgres comes first, so that it has started while --advertise-file is awaited.
	if o.addresses, err = o.chooseAddresses(cmd.Context(), log); err != nil {
		return broker.UnlessCanceled(cmd.Context(), log, err)
	}

	// The users have to exist before the first broker, because brokers log in to each other.
	if o.secure {
		o.security, err = NewDevSecurity(filepath.Join(o.data, "secure"), o.listen, o.hostNames()...)
		if err != nil {
			return fmt.Errorf("--secure: %w", err)
		}
		if err := o.security.Enrol(cmd.Context(), pg.URL(), log); err != nil {
			return broker.UnlessCanceled(cmd.Context(), log, err)
		}
	}

	if err := o.updateBrokerFiles(pg.URL()); err != nil {
		return err
	}
	if o.brokers > 1 {
		return o.runCluster(cmd, log, pg, topics)
	}

	// Commands such as varve tier verify need to know where Postgres and the bucket are.
	settings := o.loneSettings(pg.URL(), log)
	if err := o.writeConfig(settings); err != nil {
		return err
	}

	cfg, err := config.NewBroker(settings)
	if err != nil {
		return err
	}
	return serve.Run(cmd, broker.Config{Settings: cfg, Topics: topics}, pg.Exited(), o.readyLine)
}

func readMovedBucket(ctx context.Context, metadataURL string) (string, error) {
	store, err := postgres.Open(ctx, postgres.Config{URL: metadataURL})
	if err != nil {
		return "", err
	}
	defer store.Close()
	r, err := store.BucketLocation(ctx)
	if len(r.Former) == 0 {
		return "", err
	}
	return r.URL, err
}

// endWithPostgres has the command's context end when Postgres ends by itself, on a full disk for
// example: nobody would start it again, and the brokers could only wait. The returned function adds
// that to err. Call it when the brokers have ended.
func endWithPostgres(cmd *cobra.Command, pg *pgserver.Server, err *error) func() {
	ctx, end := context.WithCancel(cmd.Context())
	cmd.SetContext(ctx)

	go func() { // ends with Postgres, which ends before the command
		<-pg.Exited()
		end()
	}()

	return func() {
		select {
		case <-pg.Exited():
			*err = errors.Join(*err, errors.New("the private Postgres has ended by itself: start varve dev again"))
		default:
		}
	}
}

// loneSettings returns the settings of a single broker. It has no other replica to copy from: only
// as an unclean leader can it rebuild a lost disk from the bucket.
//
// If the directory is that of several brokers, the others may have records that this one lacks. An
// unclean leader would have them deleted.
func (o devOptions) loneSettings(metadataURL string, log *slog.Logger) map[string]string {
	set := o.settings(metadataURL)
	if o.expose {
		maps.Copy(set, o.addressSettings(o.addresses[0]))
	}
	if o.earlierBrokers() > 1 {
		log.Warn("this cluster had several brokers: what only the others have waits for them", "dir", o.data,
			"hint", "start it with --brokers, or choose another directory with --data")
		return o.withGiven(set)
	}
	set["unclean.leader.election.enable"] = "true"
	return o.withGiven(set)
}

// brokerDir returns the directory of one broker of several.
func (o devOptions) brokerDir(id int) string {
	return filepath.Join(o.data, fmt.Sprintf("broker-%d", id))
}

// settings returns those of a broker for development: it uploads, deletes and rebalances without
// the usual pauses, and creates topics that clients ask for.
func (o devOptions) settings(metadataURL string) map[string]string {
	set := map[string]string{
		"node.id":            "1",
		config.MirrorSources: o.sourcesDir(),
		"log.dirs":           filepath.Join(o.data, "log"),
		"varve.metadata.url": metadataURL, "varve.bucket.url": cmp.Or(o.movedBucket, (&url.URL{Scheme: "file",
			Path: filepath.Join(o.data, "bucket")}).String()),
		"remote.log.manager.task.interval.ms": "1000", "log.retention.check.interval.ms": "5000",
		"auto.create.topics.enable":        "true",
		"group.initial.rebalance.delay.ms": "0", "varve.metadata.standby.lag.ms": "0",
		"varve.console.local.enable": "true",
	}
	maps.Copy(set, o.addressSettings(addresses{kafka: o.listen, http: o.http, registry: o.registry}))
	if o.retention != "" {
		set[retentionSetting] = o.retention
	}
	if o.registryFallback {
		set["varve.registry.port.fallback.enable"] = "true"
	}

	if o.security != nil {
		maps.Copy(set, o.security.Settings())
		// Without TLS, because no browser trusts the authority of varve dev.
		set["varve.http.security.protocol"] = "SASL_PLAINTEXT"
	}
	return set
}

// welcome returns what follows the addresses on the ready line: where the data is, and lines that a
// person can copy. addr may be several addresses, comma-separated. web is an HTTP port, registry a URL.
func (o devOptions) welcome(addr, web, registry string) string {
	data := " data=" + o.data + "\n" + o.exposureNotice() + o.missingBrokersWarning() +
		o.otherClusterWarning(addr, web, registry) + o.firstTopicStep(addr)
	urls := consoleLine(web)
	if registry != "" {
		urls = "registry: " + registry + "\n" + urls
	}

	// These steps end with lines of Go, and a line behind them would be copied with them.
	if o.security != nil {
		return data + urls + o.security.firstSteps(addr)
	}
	return data + firstSteps(addr) + urls
}

// firstTopicStep returns the command that creates the topic of the first steps, if their clients cannot.
func (o devOptions) firstTopicStep(addr string) string {
	cfg, _ := config.Examine(o.given) // parseGiven has refused mistakes
	if cfg.AutoCreateTopics {
		return ""
	}

	topic, login := "first", ""
	if o.security != nil {
		topic = "alice.first"
		login = " --command-config " + quoteArgument(o.security.File("alice", "client.properties"))
	}
	return fmt.Sprintf(`
Clients cannot create topics by using them. Create the one of the examples below, unless it exists:

    varve topic create %s --brokers %s%s
`, topic, addr, login)
}

// devConfigName is the file in a broker's directory with its settings.
const devConfigName = "varve.properties"

// firstSteps returns lines to copy into another terminal. addr may be several addresses,
// comma-separated.
func firstSteps(addr string) string {
	return fmt.Sprintf(`
kcat:    echo hello | kcat -b %[1]s -t first -P      kcat -b %[1]s -t first -C -e
Java:    kafka-console-producer.sh --bootstrap-server %[1]s --topic first
Python:  confluent_kafka.Producer({"bootstrap.servers": "%[1]s"}).produce("first", b"hello")
Go:      kgo.NewClient(kgo.SeedBrokers("%[2]s"))
`, addr, strings.ReplaceAll(addr, ",", `", "`))
}

// consoleLine returns the line that tells where the console of a broker for development is.
func consoleLine(web string) string { return "console: http://" + web + console.Root + "\n" }
