package console

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/admin"
	"varve/internal/client/kafkaops"
	"varve/internal/registry/serde"
	"varve/security"
)

// clientID is how quotas and the audit log know the console's clients.
const clientID = "varve-console"

// brokerTime is how long a page waits for one broker, where it can do without the answer.
const brokerTime = 3 * time.Second

// requestsAtOnce is about how many partitions the page of a group asks at a time.
const requestsAtOnce = 4

// The operations that pages need.
const (
	toDescribe        = kmsg.ACLOperationDescribe
	toDescribeConfigs = kmsg.ACLOperationDescribeConfigs
	toRead            = kmsg.ACLOperationRead
	toCreate          = kmsg.ACLOperationCreate
	toDelete          = kmsg.ACLOperationDelete
	toAlterConfigs    = kmsg.ACLOperationAlterConfigs
	toWrite           = kmsg.ACLOperationWrite
)

// The resources that pages need.
var (
	theCluster = admin.ClusterResource
	onTopic    = admin.TopicResource
	onGroup    = admin.GroupResource
)

// missingRights are the errors of clients that lack a right, by the type of the resource.
var missingRights = map[kmsg.ACLResourceType]*kerr.Error{
	kmsg.ACLResourceTypeCluster: kerr.ClusterAuthorizationFailed,
	kmsg.ACLResourceTypeTopic:   kerr.TopicAuthorizationFailed,
	kmsg.ACLResourceTypeGroup:   kerr.GroupAuthorizationFailed,
}

// A visit is one request of a person who may use the console. Its methods that are named after
// pages write the answer, unless they return an error.
type visit struct {
	console *Console
	ctx     context.Context
	w       http.ResponseWriter
	r       *http.Request
	person  Person
	client  *kgo.Client
	here    *kgo.Broker    // the broker that serves the console
	decoder *serde.Decoder // nil: there is no registry
}

// clientOptions returns those of a client that lives for one page, and ends with ctx.
func clientOptions(ctx context.Context) []kgo.Opt {
	return []kgo.Opt{kgo.WithContext(ctx), kgo.ClientID(clientID), kgo.DisableClientMetrics(),
		kgo.RequestRetries(3), kgo.RetryTimeout(brokerTime), kgo.MaxDecompressBatchBytes(kafkaops.MaxDecompressed),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		// A record is sent once. If its answer is lost, the person decides whether to repeat it.
		kgo.DisableIdempotentWrite(), kgo.RecordRetries(1), kgo.ProducerLinger(0),
		kgo.ProducerBatchMaxBytes(2 * mostFormBytes)}
}

// greet has the client connect to this broker, and log in.
func (v *visit) greet() error {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{} // nil would ask for all
	_, err := request.RequestWith(v.ctx, v.here)
	return err
}

// may returns true if the person has a right from the address of the browser.
func (v *visit) may(operation kmsg.ACLOperation, on security.Resource) bool {
	return v.user().May(operation, on)
}

// require returns an error if the person lacks a right, and tells the audit log of that. The error
// does not say whether the resource exists.
func (v *visit) require(operation kmsg.ACLOperation, on security.Resource) error {
	if v.user().Require(operation, on) == nil {
		return nil
	}
	return &problem{http.StatusForbidden, fmt.Sprintf("%s lacks the right %s on %s. An administrator can give it "+
		"with varve security acl create.", v.user().Principal(), operation, inWords(on))}
}

// text returns a field of the address or the form, without spaces around it.
func (v *visit) text(field string) string { return strings.TrimSpace(v.r.Form.Get(field)) }

// number returns a field that has a whole number from 0 on, or fallback if the field is empty.
func (v *visit) number(field string, fallback int64) (int64, error) {
	if v.text(field) == "" {
		return fallback, nil
	}
	n, err := strconv.ParseInt(v.text(field), 10, 64)
	if err != nil || n < 0 {
		return 0, badInput("The %s has to be a whole number, 0 or more.", field)
	}
	return n, nil
}

// redirect sends the browser to another page.
func (v *visit) redirect(address string) error {
	http.Redirect(v.w, v.r, address, http.StatusSeeOther)
	return nil
}
