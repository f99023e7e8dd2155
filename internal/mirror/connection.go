// Package mirror has topics follow another cluster at the same offsets. A Copier fetches records on each leader, and a
// Controller copies metadata through a View, which the operations of admin/mirrorops use too. See
// docs/internals/design/0019-mirrors.md.
package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textfmt"
	"varve/internal/client/kafkaclient"
	"varve/internal/client/kafkasource"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/config"
	"varve/internal/protocol/kafkaerr"
)

var validName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,63}$`)

// SourceFile returns the path of a link's client file.
func SourceFile(dir, name string) (string, error) {
	if !validName.MatchString(name) {
		return "", fmt.Errorf("%q cannot name a mirror: take up to 64 letters, digits, '.', '_' and '-'",
			kafkaerr.Shorten(name))
	} else if dir == "" {
		return "", fmt.Errorf("set %s on all brokers, and put the source's client file there as %s.properties",
			config.MirrorSources, name)
	}
	return filepath.Join(dir, name+".properties"), nil
}

// A connection is a client of a source, which follows its file. It is not safe for concurrent use.
type connection struct {
	dir, name string
	file      map[string]string // of client; nil: connect again, for files that it names may have changed
	client    *kgo.Client
}

func noEnvironment(string) (string, bool) { return "", false }

func (c *connection) read() (map[string]string, error) {
	path, err := SourceFile(c.dir, c.name)
	if err != nil {
		return nil, err
	}
	file, err := kafkaclient.ReadProperties(path)
	if err != nil {
		return nil, fmt.Errorf("the source's client file %s: %w", path, err)
	} else if strings.TrimSpace(cmp.Or(file["bootstrap.servers"], file["metadata.broker.list"])) == "" {
		return nil, fmt.Errorf("%s lacks bootstrap.servers", path)
	}
	return file, nil
}

// open keeps the old client until a new one works.
func (c *connection) open(ctx context.Context) error {
	file, err := c.read()
	if err != nil || maps.Equal(file, c.file) {
		return err
	}
	cfg, err := (&kafkaclient.Source{File: file, Env: noEnvironment}).Read()
	var client *kgo.Client
	if err == nil {
		client, err = cfg.Connect(ctx, kgo.ClientID(cmp.Or(file["client.id"], "varve-mirror-"+c.name)),
			kgo.DisableClientMetrics(), kgo.RetryTimeout(5*time.Second), kgo.MetadataMinAge(100*time.Millisecond),
			kgo.BrokerMaxReadBytes(1<<30))
	}
	if err != nil { // the advice for commands does not fit
		cause, _, _ := strings.Cut(err.Error(), ". ")
		return fmt.Errorf("%s. Check the source, and %s.properties", cause, c.name)
	}
	c.close()
	c.file, c.client = file, client
	return nil
}

func (c *connection) close() {
	if c.client != nil {
		c.client.Close()
	}
	c.file, c.client = nil, nil
}

// topics connects, and is then kafkasource.Source.Topics.
func (c *connection) topics(ctx context.Context, names []string) (cluster string, all []*kafkasource.Topic, err error) {
	if err = c.open(ctx); err == nil {
		cluster, all, err = kafkasource.Source{Client: c.client}.Topics(ctx, names)
	}
	if err != nil {
		c.file = nil
	}
	return cluster, all, err
}

// ProblemOf returns err as one line of a status, and nothing for nil.
func ProblemOf(err error) string {
	if err == nil {
		return ""
	}
	return textfmt.OneLine(err)
}

// A divergence says why a source is not what was copied. It stops the whole topic.
type divergence string

func (d divergence) Error() string { return string(d) }

func diverged(format string, args ...any) error { return divergence(fmt.Sprintf(format, args...)) }

// errRecreated is no divergence: the controller begins a new copy beside the old one.
var errRecreated = errors.New("the topic was deleted at the source, and created again")

// isGone reports whether an error of CheckOrigin says that the followed topic no longer exists.
func isGone(err error) bool {
	return errors.Is(err, errRecreated) || errors.Is(err, kerr.UnknownTopicOrPartition)
}

// CheckOrigin returns an error unless source, which is of that cluster, is what t follows.
func CheckOrigin(t *mirrorstate.Topic, cluster string, source *kafkasource.Topic) error {
	switch {
	case cluster != t.Cluster:
		return diverged("the source is cluster %q now, and was %q", cluster, t.Cluster)
	case source.Err != nil:
		return source.Err
	case t.TopicID != uuid.Nil && source.ID != uuid.Nil && source.ID != t.TopicID:
		return errRecreated
	case len(source.Partitions) < len(t.Partitions): // the broker's metadata may be stale
		return fmt.Errorf("topic %s has only %d partitions at the source", t.Source, len(source.Partitions))
	}
	return nil
}
