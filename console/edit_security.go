package console

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/client/kafkaops"
	"varve/security"
)

// The brokers authorize and audit these changes, as they do those of any client.

const remove = "delete"

func mayAlterCluster(v *visit) error { return v.require(kmsg.ACLOperationAlter, theCluster) }

var userEdit = edit{Title: "Change a user", section: "security", open: mayAlterCluster, plan: (*visit).planUser,
	Fields: []field{{Name: "action", Label: "Action", Choices: []string{"set the password", remove}},
		{Name: "name", Label: "Name"}}}

func (v *visit) planUser() (*change, error) {
	name, store := v.r.Form.Get("name"), kafkaops.Users{Admin: kadm.NewClient(v.client)}
	if strings.TrimSpace(name) == "" {
		return nil, badInput("The user needs a name.")
	}
	users, err := store.List(v.ctx)
	if err != nil {
		return nil, err
	}
	had := users[name]
	c := &change{NeedsPassword: v.text("action") != remove, then: link("security", "done", 1),
		Effect: fmt.Sprintf("This creates user %q.", name)}
	switch {
	case !c.NeedsPassword && len(had) == 0:
		return nil, badInput("There is no user %q.", name)
	case !c.NeedsPassword:
		c.Effect = fmt.Sprintf("This deletes user %q. Its ACLs and quotas stay.", name)
	case len(had) > 0:
		c.Effect = fmt.Sprintf("This replaces the password of user %q.", name)
	}
	if len(had) > 0 {
		c.Warning = "Clients and brokers with the old password cannot log in again. Their open connections stay: " +
			"varve security user lock closes them."
	}

	c.apply = func() error {
		if !c.NeedsPassword {
			return kafkaops.DeleteUser(v.ctx, store, name)
		}
		if password := v.r.PostForm.Get("password"); password != "" {
			return store.SetPassword(v.ctx, name, password, security.MinIterations)
		}
		return badInput("The password is empty.")
	}
	return c, nil
}

var aclEdit = edit{Title: "Change an ACL", section: "security", open: mayAlterCluster, plan: (*visit).planACL,
	Fields: []field{{Name: "action", Label: "Action", Choices: []string{"add", remove}},
		{Name: "principal", Label: "Principal, such as User:alice"},
		{Name: "permission", Label: "Decision", Choices: strings.Fields("ALLOW DENY")},
		{Name: "operation", Label: "Operation", Choices: strings.Fields("READ WRITE CREATE DELETE ALTER DESCRIBE " +
			"DESCRIBE_CONFIGS ALTER_CONFIGS CLUSTER_ACTION IDEMPOTENT_WRITE CREATE_TOKENS DESCRIBE_TOKENS ALL")},
		{Name: "resource", Label: "Resource",
			Choices: strings.Fields("TOPIC GROUP CLUSTER TRANSACTIONAL_ID DELEGATION_TOKEN USER")},
		{Name: "pattern", Label: "Pattern", Choices: strings.Fields("LITERAL PREFIXED")},
		{Name: "name", Label: "Name, or * for all"}, {Name: "host", Label: "From the IP address (empty: any)"}}}

func (v *visit) chosenACL() (a kmsg.CreateACLsRequestCreation, _ error) {
	a.Principal, a.ResourceName, a.Host = v.r.Form.Get("principal"), v.r.Form.Get("name"), cmp.Or(v.text("host"), "*")
	err := errors.Join(a.PermissionType.UnmarshalText([]byte(v.text("permission"))),
		a.Operation.UnmarshalText([]byte(v.text("operation"))),
		a.ResourceType.UnmarshalText([]byte(v.text("resource"))),
		a.ResourcePatternType.UnmarshalText([]byte(v.text("pattern"))))
	if a.ResourceType == theCluster.Type {
		a.ResourceName = theCluster.Name
	}
	if a.Principal == "" || a.ResourceName == "" {
		return a, badInput("An ACL needs a principal and a name.")
	}
	if !strings.Contains(a.Principal, ":") {
		a.Principal = string(security.User(a.Principal))
	}
	return a, err
}

func (v *visit) planACL() (*change, error) {
	a, err := v.chosenACL()
	if err != nil {
		return nil, err
	}
	which := fmt.Sprintf("named %q", a.ResourceName)
	if a.ResourcePatternType == kmsg.ACLResourcePatternTypePrefixed {
		which = fmt.Sprintf("whose name begins with %q", a.ResourceName)
	} else if a.ResourceName == "*" {
		which = "of any name"
	}
	c := &change{then: link("security", "list", "acls", "done", 1), apply: func() error { return v.createACL(a) },
		Effect: fmt.Sprintf("This %ss the rule: %s %q to %s a %s %s, from host %s.", v.text("action"), a.PermissionType,
			a.Principal, a.Operation, strings.ToLower(a.ResourceType.String()), which, a.Host)}

	removes := v.text("action") == remove
	if removes {
		c.apply = func() error { return v.deleteACL(a) }
	}
	isOwn := a.Principal == string(v.user().Principal()) || a.Principal == "User:*"
	if isOwn && removes == (a.PermissionType == kmsg.ACLPermissionTypeAllow) {
		c.Warning = "You may lose this permission yourself."
	}
	return c, nil
}

func (v *visit) createACL(a kmsg.CreateACLsRequestCreation) error {
	request := kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{a}}
	response, err := request.RequestWith(v.ctx, v.here)
	if err != nil {
		return err
	}
	return refusalOf(response.Results[0].ErrorCode, response.Results[0].ErrorMessage)
}

func (v *visit) deleteACL(a kmsg.CreateACLsRequestCreation) error {
	request := kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{ResourceType: a.ResourceType,
		ResourceName: &a.ResourceName, ResourcePatternType: a.ResourcePatternType, Principal: &a.Principal,
		Host: &a.Host, Operation: a.Operation, PermissionType: a.PermissionType}}}
	response, err := request.RequestWith(v.ctx, v.here)
	if err != nil {
		return err
	}
	result := response.Results[0]
	if len(result.MatchingACLs) == 0 {
		return cmp.Or(refusalOf(result.ErrorCode, result.ErrorMessage), badInput("There is no such ACL."))
	}
	return refusalOf(result.MatchingACLs[0].ErrorCode, result.MatchingACLs[0].ErrorMessage)
}

// eachEntity stands for the default of an entity type in a quota's form, as in Kafka's tools.
const eachEntity = "<default>"

var quotaEdit = edit{Title: "Change a quota", section: "security", plan: (*visit).planQuota,
	open: func(v *visit) error { return v.require(toAlterConfigs, theCluster) },
	Fields: []field{{Name: "user", Label: "User, or " + eachEntity + " for each"},
		{Name: "client-id", Label: "Client id"}, {Name: "ip", Label: "IP address"},
		{Name: "key", Label: "Quota", Choices: strings.Fields("producer_byte_rate consumer_byte_rate " +
			"request_percentage controller_mutation_rate connection_creation_rate")},
		{Name: "limit", Label: "Limit on each broker (empty: none)"}}}

func (v *visit) planQuota() (_ *change, err error) {
	op := kmsg.AlterClientQuotasRequestEntryOp{Key: v.text("key"), Remove: v.text("limit") == ""}
	if op.Value, err = strconv.ParseFloat(cmp.Or(v.text("limit"), "0"), 64); err != nil {
		return nil, badInput("The limit has to be a number without a unit.")
	}
	entry := kmsg.AlterClientQuotasRequestEntry{Ops: []kmsg.AlterClientQuotasRequestEntryOp{op}}
	var whose []string
	for _, kind := range []string{"user", "client-id", "ip"} {
		name := new(v.r.Form.Get(kind))
		if *name == "" {
			continue
		} else if *name == eachEntity {
			name = nil
		}
		entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: kind, Name: name})
		whose = append(whose, entityInWords(kind, name))
	}

	alter := func(dryRun bool) error {
		request := kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{entry},
			ValidateOnly: dryRun}
		response, err := request.RequestWith(v.ctx, v.here)
		if err != nil {
			return err
		}
		return refusalOf(response.Entries[0].ErrorCode, response.Entries[0].ErrorMessage)
	}
	return &change{then: link("security", "list", "quotas", "done", 1), apply: func() error { return alter(false) },
		Effect: fmt.Sprintf("This sets %s for %s to %s.", op.Key, strings.Join(whose, ", "),
			cmp.Or(v.text("limit"), "the default"))}, alter(true)
}

func entityInWords(kind string, name *string) string {
	if name == nil {
		return "each " + kind
	}
	return fmt.Sprintf("%s %q", kind, *name)
}
