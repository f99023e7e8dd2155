package broker

import (
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"

	"varve/internal/broker/authconfig"
	"varve/internal/bucket/buckets"
	"varve/internal/config"
	"varve/internal/config/configfile"
	"varve/internal/httpapi"
	"varve/internal/replication/topicdefaults"
	"varve/internal/store/postgres"
	"varve/internal/table/glue"
	"varve/server"
)

// A SettingMistake is one reason why a broker would not start.
type SettingMistake struct {
	Setting string `json:"setting"` // empty: it is about several
	Source  string `json:"source"`  // FILE:LINE, or the variable of the environment; empty: it is not set
	Mistake string `json:"mistake"`
}

// FindMistakes returns all reasons why a broker would not start with these settings, as far as they
// can be known without a connection: first the names that are unknown, then the rest.
func FindMistakes(s *configfile.Settings) []SettingMistake {
	mistakes := []SettingMistake{} // JSON has a list, even if it is empty
	for _, name := range config.UnknownNames(s.Set) {
		what := "Varve does not know it"
		if advice := config.AboutUnknown(name); advice != "" {
			what += "; " + advice
		}
		mistakes = append(mistakes, SettingMistake{name, s.Source[name], what})
	}

	cfg, wrong := config.Examine(s.Set)
	for _, err := range slices.Concat(wrong, MissingSettings(s.Set), unusableSettings(cfg)) {
		name := settingIn(err)
		mistakes = append(mistakes, SettingMistake{name, s.Source[name], err.Error()})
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

// MissingSettings returns an error for each setting that every broker needs and that set lacks.
func MissingSettings(set map[string]string) []error {
	var missing []error
	for _, name := range []string{"log.dirs", "varve.metadata.url"} {
		if set[name] == "" {
			missing = append(missing, fmt.Errorf("%s is not set: give it in the configuration file or as %s", name,
				configfile.EnvName(name)))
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
			note(configfile.WrapMetadataError(err))
		}
	}
	if cfg.BucketURL != "" {
		u, err := buckets.ParseURL(cfg.BucketURL)
		if err == nil {
			note(checkBucketParameters(u))
		}
		if cfg.BucketSourceURL != "" {
			err = buckets.CheckApart(cfg.BucketURL, cfg.BucketSourceURL)
		}
		note(err)
	}
	if cfg.TableGlueURL != "" {
		_, err := glue.ParseURL(cfg.TableGlueURL, cfg.BucketURL)
		note(err)
	}
	note(topicdefaults.Check(cfg))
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
	_, err := authconfig.Dialer(cfg.InterBroker, nil)
	note(err)
	// With encryption between brokers, that error is known already.
	web, err := httpapi.NewGuard(cfg, b.log)
	if err == nil && web.TLS != nil {
		err = web.TLS.Enforce(false)
	}
	if err != nil && !cfg.InterBroker.Encrypted() {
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
	wrong = append(wrong, b.unusableCertificate(l, as.TLS))
	if at := WrittenAddress(l.Address); at != nil {
		wrong = append(wrong, b.checkWhoGetsIn(l, at))
	}
	return slices.DeleteFunc(wrong, func(err error) bool { return err == nil })
}

// WrittenAddress returns an address HOST:PORT as that of a socket. It returns nil if the host is a
// name that somebody else would have to look up.
func WrittenAddress(address string) *net.TCPAddr {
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
