package topic

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/client/kafkaclient"
	"varve/internal/config/environ"
)

var findsNewLeaders = kgo.MetadataMinAge(100 * time.Millisecond)

// A copySide has the flags that say where the source or the target of a copy is.
type copySide struct {
	direction string // what its flags begin with
	role      string

	brokers  string
	settings []string // KEY=VALUE
	config   string   // path of client.properties
	files    []string // at most one
	isBucket bool

	client *kgo.Client
}

func (s *copySide) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&s.brokers, s.direction+"-brokers", "",
		fmt.Sprintf("brokers of the %s, if it is in another cluster", s.role))
	flags.StringArrayVar(&s.settings, s.direction+"-opt", nil, fmt.Sprintf("KEY=VALUE for the connection to these, as "+
		"with -X [env: %[1]sUSER, %[1]sPASS, %[1]sTLS_CA, ...]", s.envPrefix()))
	flags.StringVar(&s.config, s.direction+"-config", "",
		fmt.Sprintf("client.properties with bootstrap.servers, if the %s is in another cluster", s.role))
}

func (s *copySide) envPrefix() string { return "VARVE_" + strings.ToUpper(s.direction) + "_" }

func (s *copySide) isFile() bool { return len(s.files) > 0 }

func (s *copySide) isOtherCluster() bool { return s.brokers != "" || s.config != "" }

// isUsualCluster reports whether this side is where the flags of all commands, a profile or the environment say.
func (s *copySide) isUsualCluster() bool { return !s.isFile() && !s.isBucket && !s.isOtherCluster() }

func (s *copySide) check(cmd *cobra.Command) error {
	// A flag may be empty because a shell variable is not set.
	hasFlag := len(s.settings) > 0 || cmd.Flags().Changed(s.direction+"-brokers") ||
		cmd.Flags().Changed(s.direction+"-config")
	switch {
	case s.isFile() && hasFlag:
		return fmt.Errorf("the %s is either a file or in another cluster: give only --%s-file", s.role, s.direction)
	case s.isFile() && s.files[0] == "":
		return fmt.Errorf("--%s-file is empty: name a file", s.direction)
	case hasFlag && !s.isOtherCluster():
		return fmt.Errorf("another cluster needs its addresses in --%[1]s-brokers or --%[1]s-config", s.direction)
	}
	return nil
}

// connect connects to the other cluster, which never gets the usual one's login.
func (s *copySide) connect(cmd *cobra.Command) error {
	flag := "--" + s.direction + "-brokers"
	if s.config != "" {
		flag = fmt.Sprintf("--%s-config %s", s.direction, s.config)
	}

	cfg, err := s.read(cmd)
	if err != nil {
		return fmt.Errorf("%s: %w", flag, err)
	}
	if cfg.Warning != "" {
		cmd.PrintErrf("warning: %s: %s\n", flag, textfmt.Printable(cfg.Warning))
	}
	if s.client, err = cfg.Connect(cmd.Context(), findsNewLeaders); err != nil {
		return fmt.Errorf("%s: %w", flag, err)
	}
	return nil
}

func (s *copySide) read(cmd *cobra.Command) (_ *kafkaclient.Config, err error) {
	source := kafkaclient.Source{Brokers: s.brokers, X: s.settings, Env: func(name string) (string, bool) {
		return environ.From(cmd.Context()).Lookup(strings.Replace(name, "VARVE_", s.envPrefix(), 1))
	}}
	if s.config != "" {
		if source.File, err = kafkaclient.ReadProperties(s.config); err != nil {
			return nil, err
		}
	}

	// The default address would be a cluster that nobody has named.
	brokers := cmp.Or(s.brokers, source.File["bootstrap.servers"], source.File["metadata.broker.list"])
	if strings.TrimSpace(brokers) == "" {
		return nil, fmt.Errorf("it names no brokers: set bootstrap.servers in a file, or give --%s-brokers",
			s.direction)
	}
	return source.Read()
}

// close may be called for both sides of one client.
func (s *copySide) close() {
	if s.client != nil {
		s.client.Close()
	}
}

// flagsAgain is connect.Flags.FlagsAgain for this side's cluster.
func (s *copySide) flagsAgain() string {
	var line strings.Builder
	if s.brokers != "" {
		fmt.Fprintf(&line, " --%s-brokers %s", s.direction, textfmt.ShellWord(s.brokers))
	}
	if s.config != "" {
		fmt.Fprintf(&line, " --%s-config %s", s.direction, textfmt.ShellWord(s.config))
	}
	for _, setting := range s.settings {
		withoutSecret := (&connect.Flags{X: []string{setting}}).FlagsAgain()
		line.WriteString(strings.Replace(withoutSecret, "-X", "--"+s.direction+"-opt", 1))
	}
	return line.String()
}
