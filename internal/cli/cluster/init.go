package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"varve/internal/base/logging"
	"varve/internal/base/textfmt"
	"varve/internal/bucket/buckets"
	"varve/internal/cli/certs"
	"varve/internal/cli/connect"
	"varve/internal/cli/secrets"
	"varve/internal/config"
	"varve/internal/config/configfile"
	"varve/internal/replication/topicdefaults"
	"varve/internal/store/postgres"
)

const initLong = `Write a ready directory for each broker of a secure cluster, and an administrator's profile.

The brokers get TLS, SCRAM logins, ACLs, an audit log and up to three replicas, and keep records for ever. The users
broker and admin are created in Postgres. HOST is the name or address by which clients reach a broker.

With --stateless, no broker needs its disk again. New topics have one replica, and a write is acknowledged when the
bucket has it. Any broker takes their partitions over, also after a crash.

Keep DIRECTORY: it has the certificate authority and the passwords. With it, the command adds hosts and needs no
flags. For a host that it knows, it renews the certificate, which is valid for a year. Only the first run
makes the profile the current one.`

// sharedFile has the settings of all brokers, for hosts that are added later.
const sharedFile = "cluster.yaml"

const certificateLife = 365 * 24 * time.Hour

var hostName = regexp.MustCompile(`^[a-zA-Z0-9]([a-zA-Z0-9.-]{0,251}[a-zA-Z0-9])?$`)

// statelessSettings are those of --stateless.
var statelessSettings = map[string]string{topicdefaults.Path: "bucket", topicdefaults.Fallback: "none"}

// A setup is one run of varve cluster init.
type setup struct {
	dir, url, bucket, profile string
	set                       []string
	stateless                 bool
	racks                     map[string]string // by host

	secrets *secrets.Dir
	shared  map[string]string
}

func initCommand() *cobra.Command {
	var s setup
	cmd := &cobra.Command{
		Use:   "init DIRECTORY HOST[=RACK]...",
		Short: "Write the configuration of a secure cluster",
		Long:  initLong,
		Example: `  varve cluster init prod 10.0.0.1 10.0.0.2 10.0.0.3 --url "$POSTGRES" --bucket s3://history
  varve cluster init prod b4.example.com=zone-a`,
		Args: cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := s.parse(args); err != nil {
				return err
			}
			return s.run(cmd)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&s.url, "url", "", "URL of Postgres, as the brokers reach it")
	flags.StringVar(&s.bucket, "bucket", "", "URL of the bucket")
	flags.StringVar(&s.profile, "name", "", "name of the administrator's profile (default: that of DIRECTORY)")
	flags.StringArrayVar(&s.set, "set", nil, "`name=value` of a further setting for all brokers (repeatable)")
	flags.BoolVar(&s.stateless, "stateless", false,
		"for disks that may vanish: new topics have one replica, and writes wait for the bucket")
	return cmd
}

func (s *setup) parse(args []string) (err error) {
	s.racks = map[string]string{}
	for _, arg := range args[1:] {
		host, rack, _ := strings.Cut(arg, "=")
		if net.ParseIP(host) == nil && !hostName.MatchString(host) {
			return fmt.Errorf("%q is no host: give a DNS name or an IP address, without a port", host)
		}
		s.racks[strings.ToLower(host)] = rack
	}
	s.dir, err = filepath.Abs(args[0])
	s.profile = cmp.Or(s.profile, filepath.Base(s.dir))
	return err
}

func (s *setup) run(cmd *cobra.Command) (err error) {
	_, err = os.Stat(filepath.Join(s.dir, sharedFile))
	isNew := errors.Is(err, fs.ErrNotExist)
	if isNew {
		err = s.create(cmd.Context())
	} else if err == nil {
		err = s.load()
	}
	if err != nil {
		return err
	}

	for host := range s.racks {
		if err := s.writeHost(host); err != nil {
			return err
		}
	}
	isCurrent, err := s.writeProfile(cmd.Context(), isNew)
	if err != nil {
		return err
	}

	usage := "Commands here now use the profile " + s.profile
	if !isCurrent {
		usage = "Commands use this cluster with --profile " + textfmt.ShellWord(s.profile)
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), `Copy each host its directory from %s. In that directory, run as root:

    install -m 640 -g varve * /etc/varve
    systemctl enable --now varve

%s. Kafka's tools take %s.
`, filepath.Join(s.dir, "hosts"), usage, s.secrets.File("admin", "client.properties"))
	return err
}

// create writes sharedFile last, so that a failed run can be repeated.
func (s *setup) create(ctx context.Context) (err error) {
	if s.url == "" || s.bucket == "" {
		return errors.New("a new cluster needs --url of its Postgres, and --bucket")
	}
	if s.secrets, err = secrets.Open(s.dir, "broker", "admin"); err != nil {
		return err
	}
	if s.shared, err = s.settings(); err != nil {
		return err
	}

	if err := s.prepareDatabase(ctx); err != nil {
		return err
	}
	return writeSettings(filepath.Join(s.dir, sharedFile), s.shared)
}

// prepareDatabase creates the tables and the users. It leaves the database of another cluster as it is.
func (s *setup) prepareDatabase(ctx context.Context) error {
	found, err := postgres.ReadIdentity(ctx, s.url)
	if err == nil && found.Cluster == uuid.Nil {
		_, err = postgres.Migrate(ctx, s.url, "up", logging.NewStderr())
	}
	if err != nil {
		return configfile.WrapMetadataError(err)
	}

	store, err := postgres.Open(ctx, postgres.Config{URL: s.url})
	if err != nil {
		return configfile.WrapMetadataError(err)
	}
	defer store.Close()
	im, err := store.Snapshot(ctx)
	if err == nil && len(im.Brokers) > 0 {
		err = errors.New("this database has a cluster already: give an empty one, or the DIRECTORY of that cluster")
	}
	if err != nil {
		return err
	}
	return s.secrets.CreateUsers(ctx, store)
}

func (s *setup) settings() (map[string]string, error) {
	set := s.secrets.BrokerSettings("/etc/varve/broker.pem", "/etc/varve/ca.pem")
	replicas := min(len(s.racks), 3)
	maps.Copy(set, map[string]string{"varve.metadata.url": s.url, "varve.bucket.url": s.bucket,
		"listeners": "SASL_SSL://:9092", "varve.http.listen": ":9644", "varve.registry.listen": ":8081",
		"varve.http.security.protocol": "SASL_SSL", "varve.audit.log": "/var/log/varve/audit.log",
		"log.dirs": "/var/lib/varve/log", "log.retention.ms": "-1", "auto.create.topics.enable": "false",
		"default.replication.factor": strconv.Itoa(replicas), "min.insync.replicas": "2"})
	if s.stateless {
		maps.Copy(set, statelessSettings)
		set["default.replication.factor"], set["min.insync.replicas"] = "1", "1"
	}
	for _, setting := range s.set {
		name, value, found := strings.Cut(setting, "=")
		if !found || len(config.UnknownNames(map[string]string{name: value})) > 0 {
			return nil, fmt.Errorf("--set %s: want name=value, with a name from docs/configuration.md", name)
		}
		set[name] = value
	}
	cfg, wrong := config.Examine(set)
	_, err := buckets.ParseURL(s.bucket)
	return set, errors.Join(append(wrong, err, topicdefaults.Check(cfg), s.checkStateless(cfg))...)
}

// checkStateless returns an error if cfg contradicts --stateless.
func (s *setup) checkStateless(cfg *config.Broker) error {
	if !s.stateless {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(statelessSettings)) {
		if value, _ := cfg.Value(name); value != statelessSettings[name] {
			return fmt.Errorf("--stateless needs %s=%s: leave out the flag, or --set %[1]s", name,
				statelessSettings[name])
		}
	}
	if least := cfg.Topic(nil).MinInsyncReplicas; least > cfg.DefaultReplicationFactor {
		return fmt.Errorf("with --stateless, the bucket keeps records safe: leave out --set min.insync.replicas=%d, "+
			"or raise default.replication.factor to it", least)
	}
	return nil
}

func (s *setup) load() (err error) {
	path := filepath.Join(s.dir, sharedFile)
	if s.shared, err = configfile.SettingsInFile(path); err != nil {
		return err
	}
	for _, name := range []string{"listeners", "authorizer.class.name", "super.users"} {
		if s.shared[name] == "" {
			return fmt.Errorf("%s lacks %s: restore it from a host's varve.yaml", path, name)
		}
	}

	wanted := append(slices.Clone(s.set), "varve.metadata.url="+s.url, "varve.bucket.url="+s.bucket)
	if s.stateless {
		for _, name := range slices.Sorted(maps.Keys(statelessSettings)) {
			wanted = append(wanted, name+"="+statelessSettings[name])
		}
	}
	for _, given := range wanted {
		if name, value, _ := strings.Cut(given, "="); value != "" && value != s.shared[name] {
			return fmt.Errorf("%s has another %s: edit that file, or give a new directory", path, name)
		}
	}
	if _, err := os.Stat(filepath.Join(s.dir, "ca.pem")); err != nil {
		if _, noHosts := os.Stat(filepath.Join(s.dir, "hosts")); noHosts == nil {
			return fmt.Errorf("%w: put it back, since the other brokers trust no new authority", err)
		}
	}
	s.secrets, err = secrets.Open(s.dir, "broker", "admin")
	return err
}

// address returns where clients reach a host: at the port of the last listener.
func (s *setup) address(host string) string {
	listeners := s.shared["listeners"]
	return net.JoinHostPort(host, listeners[strings.LastIndex(listeners, ":")+1:])
}

// writeHost leaves the settings of a known host alone.
func (s *setup) writeHost(host string) error {
	dir := filepath.Join(s.dir, "hosts", host)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	made, err := certs.MakeCertificate(s.dir, host, []string{host, "localhost", "127.0.0.1"}, certificateLife)
	if err != nil {
		return err
	}
	authority, err := os.ReadFile(s.secrets.Authority())
	if err == nil {
		err = errors.Join(certs.ReplaceFile(filepath.Join(dir, "ca.pem"), authority),
			os.Rename(made, filepath.Join(dir, "broker.pem")))
	}
	path := filepath.Join(dir, "varve.yaml")
	if _, missing := os.Stat(path); err != nil || missing == nil {
		return err
	}

	set := maps.Clone(s.shared)
	set["advertised.listeners"] = "SASL_SSL://" + s.address(host)
	if rack := s.racks[host]; rack != "" {
		set["broker.rack"] = rack
	}
	return writeSettings(path, set)
}

func writeSettings(path string, set map[string]string) error {
	text, err := yaml.Marshal(set)
	if err != nil {
		return err
	}
	return certs.ReplaceFile(path, text)
}

// writeProfile makes only the profile of a new cluster the current one: after a renewal, commands go where they went.
func (s *setup) writeProfile(ctx context.Context, isNew bool) (isCurrent bool, _ error) {
	all, err := connect.ReadProfiles(ctx)
	if err != nil {
		return false, err
	}
	profile, exists := all.Profiles[s.profile]
	if !exists {
		profile = map[string]string{"tls.ca": s.secrets.Authority(), "user": "admin",
			"pass.file": s.secrets.File("admin", "password")}
	} else if profile["tls.ca"] != s.secrets.Authority() {
		return false, fmt.Errorf("the profile %s is another cluster's: repeat the command with --name", s.profile)
	}

	seeds := strings.FieldsFunc(profile["brokers"], func(r rune) bool { return r == ',' })
	for host := range s.racks {
		seeds = append(seeds, s.address(host))
	}
	slices.Sort(seeds)
	profile["brokers"] = strings.Join(slices.Compact(seeds), ",")
	all.Profiles[s.profile] = profile
	if isNew {
		all.Current = s.profile
	}
	return all.Current == s.profile, all.Write(ctx)
}
