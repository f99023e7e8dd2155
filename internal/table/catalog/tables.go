package catalog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/admin"
	"varve/internal/config"
	"varve/internal/httpapi"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/table"
	"varve/internal/table/snippet"
	"varve/metadata"
	"varve/tiering"
)

var errNoNamespace = &apiError{http.StatusNotFound, "NoSuchNamespaceException",
	"The namespaces are " + table.Namespace + " and " + table.LatestNamespace + "."}

func isNamespace(name string) bool { return name == table.Namespace || name == table.LatestNamespace }

func (c *catalog) listNamespaces(_ context.Context, r request) (any, error) {
	switch r.URL.Query().Get("parent") {
	case "":
		all := [][]string{{table.Namespace}}
		if len(c.visible(r, table.LatestNamespace, anyName)) > 0 {
			all = append(all, []string{table.LatestNamespace})
		}
		return object{"namespaces": all}, nil
	case table.Namespace, table.LatestNamespace:
		return object{"namespaces": [][]string{}}, nil
	}
	return nil, errNoNamespace
}

func loadNamespace(_ context.Context, r request) (any, error) {
	namespace := r.PathValue("namespace")
	if !isNamespace(namespace) {
		return nil, errNoNamespace
	}
	return object{"namespace": []string{namespace}, "properties": object{}}, nil
}

// listTables returns all tables in one page.
func (c *catalog) listTables(_ context.Context, r request) (any, error) {
	namespace := r.PathValue("namespace")
	if !isNamespace(namespace) {
		return nil, errNoNamespace
	}
	identifiers := []object{}
	for _, t := range c.visible(r, namespace, anyName) {
		identifiers = append(identifiers, object{"namespace": []string{namespace}, "name": t.Name})
	}
	return object{"identifiers": identifiers}, nil
}

func anyName(string) bool { return true }

// visible returns the matching topics with a table that the sender may describe, by name.
func (c *catalog) visible(r request, namespace string, matches func(name string) bool) (topics []*metadata.Topic) {
	for _, t := range c.Topics() {
		if t.Config.Table.Has(namespace == table.LatestNamespace) && matches(t.Name) && r.sees(t.Topic) {
			topics = append(topics, t.Topic)
		}
	}
	slices.SortFunc(topics, func(a, b *metadata.Topic) int { return strings.Compare(a.Name, b.Name) })
	return topics
}

func (r request) sees(t *metadata.Topic) bool {
	return t.IsVisible() && r.user.May(kmsg.ACLOperationDescribe, admin.TopicResource(t.Name))
}

// name returns the namespace and the table that r names. ClickHouse takes the dots in a table's name for levels of the
// namespace.
func (r request) name() (namespace, name string) {
	full := strings.ReplaceAll(r.PathValue("namespace"), "\x1f", ".") + "." + r.PathValue("table")
	namespace, name, _ = strings.Cut(full, ".")
	return namespace, name
}

// resolve returns the topic that r names. Topics that its sender may not describe have no effect on the result.
func (c *catalog) resolve(r request) (*metadata.Topic, error) {
	namespace, name := r.name()
	if isNamespace(namespace) {
		// Trino asks in lower case.
		exact := r.sees(c.Image().ByName[name])
		found := c.visible(r, namespace,
			func(s string) bool { return s == name || !exact && strings.EqualFold(s, name) })
		if len(found) == 1 {
			return found[0], nil
		}
		// This only audits. Spark needs 404 for topics.NAME.snapshots before it looks for a metadata table.
		_ = r.user.Require(kmsg.ACLOperationDescribe, admin.TopicResource(name))
	}
	setting := config.TableEnable
	if namespace == table.LatestNamespace {
		setting = config.TableLatest
	}
	return nil, &apiError{http.StatusNotFound, "NoSuchTableException", fmt.Sprintf("There is no table %s, or you may "+
		"not describe its topic. %s=true gives a topic a table.", kafkaerr.Shorten(namespace+"."+name), setting)}
}

// open returns the table of a topic, if the sender of r may read it.
func (c *catalog) open(ctx context.Context, r request, topic *metadata.Topic) (t table.Table, err error) {
	if err := r.user.Require(kmsg.ACLOperationRead, admin.TopicResource(topic.Name)); err != nil {
		return t, newError(http.StatusForbidden, err.Error())
	}
	if err := c.Queries.Acquire(ctx, 1); err != nil {
		return t, err
	}
	defer c.Queries.Release(1)
	namespace, _ := r.name()
	t, err = c.Store.Get(ctx, table.Table{Topic: topic.ID, Latest: namespace == table.LatestNamespace})
	if errors.Is(err, table.ErrNotFound) || err == nil && t.ServedKey() == "" {
		return t, newError(http.StatusServiceUnavailable, "The table is being created, checked or repaired: retry, or "+
			"see varve table describe "+topic.Name)
	}
	return t, err
}

func (c *catalog) loadTable(ctx context.Context, r request) (any, error) {
	topic, err := c.resolve(r)
	if err != nil || r.Method == http.MethodHead {
		return nil, err
	}
	if c.Memory.Acquire(ctx, loadBytes) != nil {
		return nil, newError(http.StatusServiceUnavailable, "This broker is loading too many tables: retry.")
	}
	*r.reserved += loadBytes
	for retried := false; ; retried = true {
		t, err := c.open(ctx, r, topic)
		if err != nil {
			return nil, err
		}
		file, err := c.readMetadata(ctx, t.ServedKey())
		if errors.Is(err, tiering.ErrNotFound) || err == nil && !json.Valid(file) {
			if !retried {
				continue // an erasure deletes the previous file at once
			}
			err = errors.Join(fmt.Errorf("%s is missing or damaged", t.ServedKey()),
				c.Discard(ctx, &t, table.File{Key: t.ServedKey()}))
		}
		excess := max(2*int64(len(file))-loadBytes, 0)
		c.Memory.Charge(excess)
		*r.reserved += excess

		// Engines prefer this to their own settings, so only those that ask get it.
		config := map[string]string{}
		if strings.Contains(strings.Join(r.Header.Values("X-Iceberg-Access-Delegation"), ","), "vended-credentials") {
			config = c.vend(r, topic.Name, t)
		}
		return object{"metadata-location": c.Location() + t.ServedKey(), "metadata": file, "config": config}, err
	}
}

func (c *catalog) readMetadata(ctx context.Context, key string) (json.RawMessage, error) {
	body, err := c.Bucket.Get(ctx, key, 0, -1)
	if err != nil {
		return nil, err
	}
	defer func() { _ = body.Close() }()
	return io.ReadAll(body)
}

func (c *catalog) loadCredentials(ctx context.Context, r request) (any, error) {
	topic, err := c.resolve(r)
	if err != nil {
		return nil, err
	}
	t, err := c.open(ctx, r, topic)
	if err != nil {
		return nil, err
	}
	prefix := strings.TrimSuffix(c.Location()+table.TopicPrefix(t.Topic), "/")
	return object{"storage-credentials": []object{{"prefix": prefix, "config": c.vend(r, topic.Name, t)}}}, nil
}

// vend returns the settings by which an engine reads t from this port's S3 endpoint.
func (c *catalog) vend(r request, name string, t table.Table) map[string]string {
	keys := c.Issuer.Keys(r.identity, t.Prefix())
	origin := httpapi.Origin(r.Request).String()
	return map[string]string{
		"s3.endpoint":          origin + "/", // ClickHouse needs the slash
		"s3.path-style-access": "true",
		"s3.region":            snippet.Region,
		"client.region":        snippet.Region,
		"s3.access-key-id":     keys.ID,
		"s3.secret-access-key": keys.Secret,
		"s3.session-token":     keys.SessionToken,

		"s3.session-token-expires-at-ms": strconv.FormatInt(keys.Expires.UnixMilli(), 10),
		"client.refresh-credentials-endpoint": fmt.Sprintf("%s%s/namespaces/%s/tables/%s/credentials", origin, root,
			t.Namespace(), name),
	}
}
