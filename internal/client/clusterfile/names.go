package clusterfile

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"regexp"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

// ClusterName is the name of the cluster as the resource of an ACL.
const ClusterName = "kafka-cluster"

// DefaultEntity stands for every user, client id or address that has no quota of its own.
const DefaultEntity = "<default>"

// ParseOperation reads what an ACL allows or denies.
func ParseOperation(text string) (kmsg.ACLOperation, error) {
	operation, err := kmsg.ParseACLOperation(text)
	if err != nil || operation <= kmsg.ACLOperationAny {
		return 0, fmt.Errorf("%q is no operation: take all, read, write, create, delete, alter, describe, "+
			"describe_configs, alter_configs, cluster_action or idempotent_write", text)
	}
	return operation, nil
}

// Principal returns a principal as ACLs have it. A name without a type is that of a user.
func Principal(text string) string {
	if strings.Contains(text, ":") {
		return text
	}
	return "User:" + text
}

// DescribeACL returns an ACL in words, without its principal.
func DescribeACL(a metadata.ACL) string {
	permission := "deny"
	if a.Allow {
		permission = "allow"
	}
	text := strings.ToLower(fmt.Sprintf("%s %s on %s", permission, a.Operation, a.Resource))

	if a.Pattern == kmsg.ACLResourcePatternTypePrefixed {
		text += " with prefix"
	}
	if a.Resource != kmsg.ACLResourceTypeCluster {
		text += " " + a.Name
	}
	if a.Host != "*" {
		text += " from " + a.Host
	}
	return text
}

// EntityTypes are the parts that say whom a quota is for, by their names in Kafka's protocol.
var EntityTypes = []string{"user", "client-id", "ip"}

// EntityPart returns the part of e that has one of EntityTypes. For another type it returns nil.
func EntityPart(e *metadata.QuotaEntity, kind string) *metadata.QuotaPart {
	return map[string]*metadata.QuotaPart{"user": &e.User, "client-id": &e.ClientID, "ip": &e.IP}[kind]
}

// EntityNames returns the name of each part that e has, by its type.
func EntityNames(e metadata.QuotaEntity) map[string]string {
	names := map[string]string{}
	for _, kind := range EntityTypes {
		switch part := EntityPart(&e, kind); {
		case part.Default:
			names[kind] = DefaultEntity
		case !part.IsZero():
			names[kind] = part.Name
		}
	}
	return names
}

// DescribeEntity returns whom a quota is for, as in user=alice,client-id=<default>.
func DescribeEntity(e metadata.QuotaEntity) string {
	var parts []string
	names := EntityNames(e)
	for _, kind := range EntityTypes {
		if name, has := names[kind]; has {
			parts = append(parts, kind+"="+name)
		}
	}
	return strings.Join(parts, ",")
}

// NameEntity sets the part of e that has the type kind.
func NameEntity(e *metadata.QuotaEntity, kind, name string) error {
	part := EntityPart(e, kind)
	switch {
	case part == nil:
		return fmt.Errorf("%q is no type: take user, client-id or ip", kind)
	case !part.IsZero():
		return fmt.Errorf("%s is named twice: a quota is for one", kind)
	case name == "":
		return errors.New("the name is empty")
	case name == DefaultEntity:
		part.Default = true
		return nil
	}
	if _, err := netip.ParseAddr(name); kind == "ip" && err != nil {
		return fmt.Errorf("%q is no IP address", name)
	}
	part.Name = name
	return nil
}

// ParseQuota reads the value of a quota.
func ParseQuota(text string) (float64, error) {
	value, err := strconv.ParseFloat(text, 64)
	if err != nil || !(value > 0) || math.IsInf(value, 0) {
		return 0, fmt.Errorf("%q is no quota: take a number above 0, without a unit", text)
	}
	return value, nil
}

// groupedDigits matches a number that is a thousand times more where a dot groups digits.
var groupedDigits = regexp.MustCompile(`^[1-9]\d{0,2}\.\d{3}$`)

// ParseQuotaOf is ParseQuota for the quota with a name. It refuses 10.000 bytes, which would be ten.
func ParseQuotaOf(name, text string) (float64, error) {
	isWhole := strings.HasSuffix(name, "_byte_rate") || name == "connection_creation_rate"
	if isWhole && groupedDigits.MatchString(text) {
		return 0, fmt.Errorf("%q is ambiguous: write a whole number without a dot", text)
	}
	return ParseQuota(text)
}

// FormatQuota writes the value of a quota with all its digits.
func FormatQuota(value float64) string { return strconv.FormatFloat(value, 'f', -1, 64) }
