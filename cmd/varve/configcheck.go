package main

import (
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"varve/internal/config"
	"varve/metadata/postgres"
	"varve/server"
)

// A settingMistake is one reason why a broker would not start.
type settingMistake struct {
	Setting string `json:"setting"` // empty: it is about several
	Source  string `json:"source"`  // FILE:LINE, or the variable of the environment; empty: it is not set
	Mistake string `json:"mistake"`
}

const configCheckLong = `Find every mistake in a configuration file for which a broker would not start.
The exit status is 1 if there is one.

The file may be a server.properties of Kafka: for names that Varve does not know, the command says what to write. It
opens no connection. Like a broker, it takes the environment into account, and reads the certificates that the file
names: run it where the broker runs.`

func configCheckCommand() *cobra.Command {
	var out output
	cmd := &cobra.Command{
		Use:     "check FILE",
		Short:   "Find every mistake in the settings of a broker, or in a server.properties of Kafka",
		Long:    configCheckLong,
		Example: `  varve config check /etc/kafka/server.properties`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := out.check(); err != nil {
				return err
			}
			s, err := findSettings(args[0])
			if err != nil {
				return err
			}

			noteKafkaVariables(cmd)

			mistakes := findMistakes(s)
			t := &table{header: []string{"SETTING", "SOURCE", "MISTAKE"}}
			for _, m := range mistakes {
				t.add(m.Setting, m.Source, m.Mistake)
			}
			if len(mistakes) == 0 {
				t = &table{header: []string{"no mistakes found"}}
			}

			// The mistakes are printed in any case. The error after them sets the exit status for
			// scripts.
			if err := out.print(cmd.OutOrStdout(), mistakes, t); err != nil {
				return err
			}
			if len(mistakes) > 0 {
				return fmt.Errorf("a broker does not start with %s: mistakes found: %d", args[0], len(mistakes))
			}
			return nil
		},
	}
	out.addFlag(cmd)
	return cmd
}

// noteKafkaVariables names Kafka's variables on standard error. They are no mistakes, because a
// broker starts in spite of them.
func noteKafkaVariables(cmd *cobra.Command) {
	for _, v := range kafkaVariables(os.Environ()) {
		fmt.Fprintln(cmd.ErrOrStderr(), "note:", v)
	}
}

// findMistakes returns all reasons why a broker would not start with these settings, as far as they
// can be known without a connection: first the names that are unknown, then the rest.
func findMistakes(s *foundSettings) []settingMistake {
	mistakes := []settingMistake{} // JSON has a list, even if it is empty
	for _, name := range config.UnknownNames(s.set) {
		what := "Varve does not know it"
		if advice := config.AboutUnknown(name); advice != "" {
			what += "; " + advice
		}
		mistakes = append(mistakes, settingMistake{name, s.source[name], what})
	}

	cfg, wrong := config.Examine(s.set)
	for _, err := range slices.Concat(wrong, missingSettings(s.set), unusableSettings(cfg)) {
		name := settingIn(err)
		mistakes = append(mistakes, settingMistake{name, s.source[name], err.Error()})
	}
	return mistakes
}

// settingIn returns the first setting that an error names.
func settingIn(err error) string {
	for word := range strings.FieldsSeq(err.Error()) {
		name := strings.Trim(word, ":,;()")
		if d, known := config.BrokerDef(name); known {
			return d.Name
		}
	}
	return ""
}

// missingSettings returns an error for each setting that every broker needs and that set lacks.
func missingSettings(set map[string]string) []error {
	var missing []error
	for _, name := range []string{"node.id", "log.dirs", "varve.metadata.url"} {
		if set[name] == "" {
			missing = append(missing, fmt.Errorf("%s is not set: give it in the configuration file or as %s", name,
				envName(name)))
		}
	}
	return missing
}

// unusableSettings returns an error for each setting that has a value of the right kind, and keeps
// a broker from starting all the same.
func unusableSettings(cfg *config.Broker) []error {
	var wrong []error
	note := func(err error) {
		if err != nil {
			wrong = append(wrong, err)
		}
	}

	if cfg.MetadataURL != "" {
		if err := postgres.CheckURL(cfg.MetadataURL); err != nil {
			note(aboutURL(err))
		}
	}
	if cfg.BucketURL != "" {
		_, err := parseBucketURL(cfg.BucketURL)
		note(err)
	}
	if cfg.AuditTopic != "" {
		if err := server.CheckTopicName(cfg.AuditTopic); err != nil {
			note(fmt.Errorf("varve.audit.topic %q: %w", cfg.AuditTopic, err))
		}
	}

	// This broker has its settings and nothing else, so that nothing of it reaches the outside.
	b := &broker{cfg: cfg, log: slog.New(slog.DiscardHandler)}
	for i := range cfg.Listeners {
		wrong = append(wrong, b.unusableListener(&cfg.Listeners[i])...)
	}
	if cfg.InterBroker == nil {
		return wrong
	}
	_, err := dialerBy(cfg.InterBroker, nil)
	note(err)
	if _, err := newDoor(cfg, b.log); err != nil && !cfg.InterBroker.Encrypted() { // otherwise it is known already
		note(fmt.Errorf("varve.http.security.protocol: %w", err))
	}
	return wrong
}

// unusableListener returns an error for each reason why a broker would not start because of a
// listener.
func (b *broker) unusableListener(l *config.Listener) []error {
	if l.Security == "" { // which is a mistake that is known already
		return nil
	}
	var as server.Listener
	wrong := []error{b.encrypt(l, &as), b.identify(l, &as)}
	if at := writtenAddress(l.Address); at != nil {
		wrong = append(wrong, b.checkWhoGetsIn(l, at))
	}
	return slices.DeleteFunc(wrong, func(err error) bool { return err == nil })
}

// writtenAddress returns an address HOST:PORT as that of a socket. It returns nil if the host is a
// name that somebody else would have to look up.
func writtenAddress(address string) *net.TCPAddr {
	host, portText, err := net.SplitHostPort(address)
	if err != nil {
		return nil
	}
	port, _ := strconv.Atoi(portText) // what is no number is refused when the socket is opened
	switch host {
	case "":
		return &net.TCPAddr{IP: net.IPv4zero, Port: port}
	case "localhost":
		return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port}
	}
	if ip := net.ParseIP(host); ip != nil {
		return &net.TCPAddr{IP: ip, Port: port}
	}
	return nil
}
