package compare

import (
	"encoding/hex"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"
)

// A Difference is one field in which the broker's answer is not Kafka's.
type Difference struct{ Field, Kafka, Here string }

func (d Difference) String() string {
	return fmt.Sprintf("%s: Kafka %s, here %s", d.Field, d.Kafka, d.Here)
}

// blank are the fields whose content is free.
var blank = []string{"ThrottleMillis", "Host", "Port", "ClusterID", "ErrorMessage", "AcknowledgeErrorMessage", "Dir",
	"TotalBytes", "UsableBytes"}

// roughly are numbers of which only "none" (negative) or "some" is compared.
var roughly = []string{"LeaderEpoch", "LogAppendTime", "StartTimestamp", "LastTimestamp", "CoordinatorEpoch",
	"FinalizedFeaturesEpoch"}

// ofTokens are times that a broker counts from the moment at which it has made or renewed a token.
var ofTokens = []string{"IssueTimestamp", "ExpiryTimestamp", "MaxTimestamp"}

// unordered are lists in which a broker may choose the order.
var unordered = []string{"Topics", "Brokers", "ApiKeys", "Configs", "Groups", "SupportedFeatures", "FinalizedFeatures",
	"Partitions", "TopicPartitions", "Members", "Results", "ConfigResources", "Resources", "ACLs", "SubscribedTopics",
	"TransactionStates", "AbortedTransactions", "ActiveProducers", "Entries", "Entity", "Values", "TokenDetails",
	"SubscribedTopicNames"}

// comparison walks Kafka's answer and the broker's side by side.
type comparison struct {
	ids   *IDs
	scope Scope
	found []Difference
}

// A Scope says what of two answers is compared, where that is not all but the free fields.
type Scope struct {
	// Foreign returns true for names that are not looked at, where brokers list everything that
	// there is; nil: none is.
	Foreign func(name string) bool
	// Sentence returns true if a message of Kafka's counts that stands beside an error code; nil:
	// messages are free. Where Kafka has none, the broker's is free.
	Sentence func(code int16, kafkas string) bool
	// Suffix matches what the broker may add to such a message; nil: nothing.
	Suffix *regexp.Regexp
}

func (c *comparison) differ(path string, kafka, broker any) {
	c.found = append(c.found, Difference{path, short(kafka), short(broker)})
}

func short(v any) string {
	text := fmt.Sprintf("%v", v)
	if s, ok := v.(string); ok {
		text = fmt.Sprintf("%q", s)
	}
	if len(text) > 300 {
		text = text[:300] + "…"
	}
	return text
}

func (c *comparison) values(path, field string, want, got reflect.Value) {
	switch {
	case slices.Contains(blank, field):
	case want.Kind() == reflect.Pointer:
		if want.IsNil() || got.IsNil() {
			if want.IsNil() != got.IsNil() {
				c.differ(path, show(want), show(got))
			}
			return
		}
		c.values(path, field, want.Elem(), got.Elem())
	case want.Kind() == reflect.Struct:
		c.fields(path, want, got)
	case want.Kind() == reflect.Slice && want.Type().Elem().Kind() == reflect.Uint8:
		c.bytes(path, field, want.Bytes(), got.Bytes())
	case want.Kind() == reflect.Slice:
		c.lists(path, field, want, got)
	default:
		c.scalars(path, field, want.Interface(), got.Interface())
	}
}

func (c *comparison) fields(path string, want, got reflect.Value) {
	for i := range want.NumField() {
		f := want.Type().Field(i)

		// Version is the decoder's own note, and no part of the answer.
		if !f.IsExported() || f.Name == "Version" || f.Name == "UnknownTags" {
			continue
		}
		at := strings.TrimPrefix(path+"."+f.Name, ".")
		c.values(at, f.Name, want.Field(i), got.Field(i))
	}

	c.sentences(path, want, got)
}

// sentences compares the messages beside the same error, if they count.
func (c *comparison) sentences(path string, want, got reflect.Value) {
	code := want.FieldByName("ErrorCode")
	message := want.FieldByName("ErrorMessage")
	if c.scope.Sentence == nil || !code.IsValid() || !message.IsValid() {
		return
	}

	kafkas := textOf(message)
	ours := textOf(got.FieldByName("ErrorMessage"))
	if added, begins := strings.CutPrefix(ours, kafkas); begins && c.scope.Suffix != nil &&
		c.scope.Suffix.MatchString(added) {
		return
	}

	// Where the codes differ, that is reported already, and the messages add nothing.
	if kafkas != "" && kafkas != ours && code.Int() == got.FieldByName("ErrorCode").Int() &&
		c.scope.Sentence(int16(code.Int()), kafkas) {
		c.differ(strings.TrimPrefix(path+".ErrorMessage", "."), kafkas, ours)
	}
}

// textOf returns a text, empty if it is null.
func textOf(v reflect.Value) string {
	if v.Kind() != reflect.Pointer {
		return v.String()
	}
	if v.IsNil() {
		return ""
	}
	return v.Elem().String()
}

func show(v reflect.Value) any {
	if v.IsNil() {
		return "null"
	}
	return v.Elem().Interface()
}

func (c *comparison) scalars(path, field string, want, got any) {
	if kind := idKind(field); kind != "" {
		if !c.ids.same(kind, want, got) {
			c.differ(path, fmt.Sprintf("%v (here bound to %v)", want, c.ids.of(kind, want)), got)
		}
		return
	}

	if slices.Contains(roughly, field) {
		w := reflect.ValueOf(want).Int()
		g := reflect.ValueOf(got).Int()
		if (w < 0) != (g < 0) {
			c.differ(path, want, got)
		}
		return
	}
	if slices.Contains(ofTokens, field) && near(want.(int64), got.(int64)) {
		return
	}

	// Each broker stamps a record with its own clock, so two recent times count as equal.
	if want != got && !(field == "Timestamp" && recent(want) && recent(got)) {
		c.differ(path, want, got)
	}
}

// near returns true if two times in ms, of which neither is a word for none, are no further apart
// than the requests to two brokers may be.
func near(a, b int64) bool {
	return a > 0 && b > 0 && time.UnixMilli(a).Sub(time.UnixMilli(b)).Abs() < 10*time.Minute
}

// recent says whether a time stamp is the broker's own, of a record in a topic with LogAppendTime:
// those of clients are older here.
func recent(timestamp any) bool {
	ms, ok := timestamp.(int64)
	return ok && time.Since(time.UnixMilli(ms)).Abs() < 30*time.Minute
}

func (c *comparison) bytes(path, field string, want, got []byte) {
	if (want == nil) != (got == nil) {
		c.differ(path, fmt.Sprintf("null: %t", want == nil), fmt.Sprintf("null: %t", got == nil))
		return
	}

	// Equal batches have other bytes in each cluster, so descriptions of them are compared.
	if field == "RecordBatches" || field == "Records" {
		w := c.ids.batches(want, true)
		g := c.ids.batches(got, false)
		if len(w) != len(g) {
			c.differ(path, fmt.Sprintf("%d batches: %v", len(w), w), fmt.Sprintf("%d batches: %v", len(g), g))
			return
		}
		for i := range w {
			if w[i] != g[i] {
				c.differ(fmt.Sprintf("%s[%d]", path, i), w[i], g[i])
			}
		}
		return
	}

	if field == "HMAC" && len(want) == len(got) { // made of the token's id, which is the broker's own
		return
	}
	if string(want) != string(got) {
		c.differ(path, hex.EncodeToString(want), hex.EncodeToString(got))
	}
}

func (c *comparison) lists(path, field string, want, got reflect.Value) {
	if want.IsNil() != got.IsNil() && want.Len() == got.Len() { // else their elements say more
		c.differ(path, fmt.Sprintf("null: %t", want.IsNil()), fmt.Sprintf("null: %t", got.IsNil()))
		return
	}

	// Where the order says something, elements are compared by their places.
	if !slices.Contains(unordered, field) {
		if want.Len() != got.Len() {
			c.differ(path, fmt.Sprintf("%d elements", want.Len()), fmt.Sprintf("%d elements", got.Len()))
			return
		}
		for i := range want.Len() {
			c.values(fmt.Sprintf("%s[%d]", path, i), field, want.Index(i), got.Index(i))
		}
		return
	}

	// Else by their names.
	wants, order := c.keyed(want, true)
	gots, extra := c.keyed(got, false)
	for _, key := range order {
		at := fmt.Sprintf("%s[%s]", path, key)
		if g, ok := gots[key]; ok {
			c.values(at, field, wants[key], g)
		} else {
			c.differ(at, "has it", "absent")
		}
	}
	for _, key := range extra {
		if _, ok := wants[key]; !ok {
			c.differ(fmt.Sprintf("%s[%s]", path, key), "absent", "has it")
		}
	}
}

// keyed puts a list's elements under the first of their names. A topic that is there more than once
// has the partitions of all.
func (c *comparison) keyed(list reflect.Value, kafkas bool) (map[string]reflect.Value, []string) {
	all := map[string]reflect.Value{}
	var order []string
	for i := range list.Len() {
		key := c.name(list.Index(i), kafkas)
		if c.scope.Foreign != nil && c.scope.Foreign(key) {
			continue
		}

		if known := all[key]; known.IsValid() && known.Kind() == reflect.Struct &&
			known.FieldByName("Partitions").IsValid() {
			both := reflect.New(known.Type()).Elem()
			both.Set(known)
			both.FieldByName("Partitions").Set(reflect.AppendSlice(known.FieldByName("Partitions"),
				list.Index(i).FieldByName("Partitions")))
			all[key] = both
			continue
		}

		// Any other element whose name is taken gets a number, so that it is compared, too.
		for n := 2; all[key].IsValid(); n++ {
			key = fmt.Sprintf("%s#%d", key, n)
		}
		all[key] = list.Index(i)
		order = append(order, key)
	}
	return all, order
}

func (c *comparison) name(v reflect.Value, kafkas bool) string {
	if v.Kind() != reflect.Struct {
		return fmt.Sprint(v.Interface())
	}

	// Whom a quota is for is told in parts, in any order, of which each has another type.
	if entity := v.FieldByName("Entity"); entity.IsValid() {
		var parts []string
		for i := range entity.Len() {
			name, _ := entity.Index(i).FieldByName("Name").Interface().(*string)
			if name == nil {
				name = new("the default")
			}
			parts = append(parts, c.name(entity.Index(i), kafkas)+" "+*name)
		}
		slices.Sort(parts)
		return strings.Join(parts, ", ")
	}
	if kind := v.FieldByName("Type"); kind.IsValid() && kind.Kind() == reflect.String {
		return kind.String()
	}

	if v.FieldByName("TokenID").IsValid() {
		return "token of " + v.FieldByName("PrincipalName").String()
	}
	if v.FieldByName("PermissionType").IsValid() { // an ACL has no name but itself
		return fmt.Sprint(v.Interface())
	}
	if kind := v.FieldByName("ResourceType"); kind.IsValid() && v.FieldByName("ResourceName").IsValid() {
		return fmt.Sprint(kind.Interface(), " ", v.FieldByName("ResourceName").Interface())
	}

	// An element is named by the first of these fields that it has.
	for _, field := range []string{"Partition", "Topic", "Name", "User", "Group", "TransactionalID", "ApiKey", "NodeID",
		"Key", "GroupID"} {
		f := v.FieldByName(field)
		if !f.IsValid() {
			continue
		}
		if f.Kind() == reflect.Pointer {
			if f.IsNil() {
				continue
			}
			f = f.Elem()
		}

		// Newer versions name a topic by its id alone, and leave the name empty.
		if f.Kind() == reflect.String && f.String() == "" && v.FieldByName("TopicID").IsValid() {
			continue
		}
		return fmt.Sprint(f.Interface())
	}

	// What is known by an id alone has another one in each cluster.
	for _, field := range []string{"TopicID", "MemberID", "ProducerID"} {
		kind := idKind(field)
		if f := v.FieldByName(field); f.IsValid() {
			id := f.Interface()
			if kafkas {
				id = c.ids.of(kind, id)
			}
			return strings.Trim(fmt.Sprintf("%x", id), "[]")
		}
	}
	return "?"
}
