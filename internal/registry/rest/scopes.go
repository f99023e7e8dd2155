package rest

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/admin"
	"varve/internal/registry/catalog"
)

// contextNotEmpty is an error code.
const contextNotEmpty = 42211

func (r *request) getConfig(ctx context.Context) (any, error) {
	return r.Service.Config(ctx, r.caller, r.subject(), r.inherits())
}

// inherits reports whether a scope without a value has that of a wider one. To a client whose base URL names a
// context, that context is the registry, which always has a value.
func (r *request) inherits() bool {
	return r.flag("defaultToGlobal") || r.context != "" && r.pathValue("{subject}") == ""
}

func (r *request) setConfig(ctx context.Context) (any, error) {
	var body struct {
		catalog.Config
		Compatibility string `json:"compatibility,omitempty"` // the level's name in a PUT and its response
	}
	if err := r.decode(ctx, &body); err != nil {
		return nil, err
	}
	body.Compatibility, body.Level = strings.ToUpper(cmp.Or(body.Compatibility, string(body.Level))), ""
	update := body.Config
	update.Level = catalog.Level(body.Compatibility)
	return body, r.Service.SetConfig(ctx, r.caller, r.subject(), update)
}

func (r *request) deleteConfig(ctx context.Context) (any, error) {
	return r.Service.DeleteConfig(ctx, r.caller, r.subject())
}

type modeBody struct {
	Mode catalog.Mode `json:"mode"`
}

func (r *request) getMode(ctx context.Context) (any, error) {
	mode, err := r.Service.Mode(ctx, r.caller, r.subject(), r.inherits())
	return modeBody{mode}, err
}

func (r *request) setMode(ctx context.Context) (any, error) {
	var body modeBody
	if err := r.decode(ctx, &body); err != nil {
		return nil, err
	}
	body.Mode = catalog.Mode(strings.ToUpper(string(body.Mode)))
	return body, r.Service.SetMode(ctx, r.caller, r.subject(), body.Mode, r.flag("force"))
}

func (r *request) deleteMode(ctx context.Context) (any, error) {
	if r.flag("recursive") {
		return nil, catalog.Errorf(catalog.NotPermitted, "recursive is not supported: delete each subject's mode")
	}
	mode, err := r.Service.DeleteMode(ctx, r.caller, r.subject())
	return modeBody{mode}, err
}

func (r *request) reserveIDs(ctx context.Context) (any, error) {
	var body struct {
		MaxID int32 `json:"maxId"`
	}
	if err := r.decode(ctx, &body); err != nil {
		return nil, err
	}
	return body, r.Service.ReserveIDs(ctx, r.caller, r.subject(), body.MaxID)
}

func (r *request) listContexts(ctx context.Context) (any, error) {
	all, err := r.Service.Contexts(ctx, r.caller)
	prefix := r.query.Get("contextPrefix")
	return page(r, slices.DeleteFunc(all, func(name string) bool { return !strings.HasPrefix(name, prefix) })), err
}

// deleteContext only confirms that a context is empty: it exists by its subjects.
func (r *request) deleteContext(ctx context.Context) (any, error) {
	if err := r.caller.Require(kmsg.ACLOperationAlter, admin.ClusterResource); err != nil {
		return nil, catalog.Errorf(catalog.Forbidden, "%v", err)
	}
	subjects, err := r.Service.Subjects(ctx, admin.Superuser{}, catalog.Filter{Prefix: r.subject(), Deleted: true})
	if len(subjects) > 0 {
		err = catalog.Errorf(contextNotEmpty, "The context %q has subjects: delete them permanently first", r.context)
	}
	return nil, err
}
