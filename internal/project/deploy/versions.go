package deploy

import (
	"cmp"
	"context"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/dbversion"
	"github.com/supervisord/supervisord/internal/state"
)

// identifyTimeout limits inspecting, and if necessary fetching, one image of a database.
const identifyTimeout = time.Minute

// loginTimeout limits one attempt to log in to a database.
const loginTimeout = 20 * time.Second

// CheckVersions returns an error if spec gives a database an image that cannot open its data, or a
// password that it does not accept.
func (r *Releases) CheckVersions(ctx context.Context, c state.Cluster, spec state.Spec) error {
	err := dbversion.Check(c, spec, func(k state.Container) dbversion.Server {
		return dbversion.Identify(cmp.Or(k.Named, k.Image), r.environmentOf(ctx, k))
	})
	if err != nil || r.Try == nil {
		return err
	}
	return dbversion.CheckPasswords(c, spec, r.login(ctx))
}

// checkPasswordFiles returns an error if a database rejects the password in a file outside the revision.
// It applies to a deploy that changes nothing, but not to a rollback.
func (r *Releases) checkPasswordFiles(ctx context.Context, c state.Cluster, spec state.Spec, d exchange.Deploy) error {
	if d.NoVersionCheck || r.Try == nil {
		return nil
	}
	return dbversion.CheckPasswordFiles(c, spec, r.login(ctx))
}

func (r *Releases) login(ctx context.Context) dbversion.Try {
	return func(instance string, argv []string, input string) (int, error) {
		ctx, cancel := context.WithTimeout(ctx, loginTimeout)
		defer cancel()
		return r.Try(ctx, instance, argv, input)
	}
}

// environmentOf returns the variables of a container's image, which it fetches if necessary: a tag
// may omit a part of the version, or name something else. It returns nil if this host cannot get
// the image.
func (r *Releases) environmentOf(ctx context.Context, k state.Container) []string {
	if r.ImageEnvironment == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, identifyTimeout)
	defer cancel()
	if env := r.ImageEnvironment(ctx, k.Image); env != nil || r.Images.Fetch(ctx, k.Source()) != nil {
		return env
	}
	return r.ImageEnvironment(ctx, k.Image)
}
