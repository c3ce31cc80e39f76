package docker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/cpuguy83/dockercfg"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/api/types/registry"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
)

// credentials returns the encoded credentials that docker login has stored on
// this host for an image's registry, or "" if there are none.
func credentials(ref string) (string, error) {
	login, err := Login(registryOf(ref))
	if err != nil || login == (registry.AuthConfig{}) {
		return "", err
	}
	return registry.EncodeAuthConfig(login)
}

// Login returns the credentials that docker login has stored for a registry, or
// the zero value if there are none.
func Login(host string) (none registry.AuthConfig, err error) {
	file, err := dockercfg.ConfigPath()
	if err != nil {
		// A systemd service has no HOME.
		file = "/root/.docker/config.json"
	}
	var config dockercfg.Config
	if err := dockercfg.FromFile(file, &config); errors.Is(err, fs.ErrNotExist) {
		return none, nil
	} else if err != nil {
		return none, fmt.Errorf("read the credentials for registries: %w", err)
	}
	host = dockercfg.ResolveRegistryHost(host)
	user, secret, err := config.GetRegistryCredentials(authsKey(config, host))
	if err != nil {
		return none, fmt.Errorf("get the credentials for registry %s: %w", host, err)
	}
	login := registry.AuthConfig{Username: user, Password: secret, ServerAddress: host}
	switch {
	case user == "" && secret == "":
		return none, nil
	case user == "":
		login.Password = ""
		login.IdentityToken = secret
	}
	return login, nil
}

// authsKey returns the key under which config has the credentials for host. Like the
// docker CLI, it accepts keys that are written as URLs.
func authsKey(config dockercfg.Config, host string) string {
	if _, exact := config.AuthConfigs[host]; exact || config.CredentialHelpers[host] != "" {
		return host
	}
	for _, key := range slices.Sorted(maps.Keys(config.AuthConfigs)) {
		name, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(key, "https://"), "http://"), "/")
		if dockercfg.ResolveRegistryHost(name) == host {
			return key
		}
	}
	return host
}

// registryOf returns the registry host in an image name, defaulting to Docker
// Hub.
func registryOf(ref string) string {
	host, _, more := strings.Cut(ref, "/")
	if more && (strings.ContainsAny(host, ".:") || host == "localhost") {
		return host
	}
	return "docker.io"
}

// Has reports whether an image is on this host.
func (e *Engine) Has(ctx context.Context, ref string) (bool, error) {
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	_, err := e.api().ImageInspect(short, ref)
	switch {
	case err == nil:
		return true, nil
	case cerrdefs.IsNotFound(err):
		return false, nil
	}
	return false, failure(ctx, err, "look for image %s", ref)
}

// HasPinned returns a function like Has for a revision's pinned image,
// NAME:TAG@DIGEST. The function restores the tag if only that is missing, as after
// a prune of an image that has several tags.
func HasPinned(e *Engine) func(ctx context.Context, ref string) (bool, error) {
	return func(ctx context.Context, ref string) (bool, error) {
		name, _ := nameAndDigest(ref)
		if has, err := e.Has(ctx, name); err != nil || has {
			return has, err
		}
		return e.tagByID(ctx, name)
	}
}

// Fetch ensures that an image is on this host. It returns agent.ErrNoImage if
// the image cannot be obtained, or ErrUnavailable.
func (e *Engine) Fetch(ctx context.Context, ref string) error {
	name, _ := nameAndDigest(ref)
	has, err := e.Has(ctx, name)
	if err != nil || has {
		return err
	}
	return acquire(ctx, e, ref)
}

// acquire obtains a missing image. It sets no other tag than the one in ref, because the image may be a
// preview's or a rehearsal's.
func acquire(ctx context.Context, e *Engine, ref string) error {
	name, _ := nameAndDigest(ref)
	if found, err := e.tagByID(ctx, name); err != nil || found {
		return err
	}
	if err := e.obtain(ctx, ref); err != nil || !strings.Contains(name, "@") {
		return err
	}
	// A copy from another host has the layers, but only a pull records the digest.
	if has, err := e.Has(ctx, name); err != nil || has {
		return err
	}
	return e.Pull(ctx, ref, nil)
}

// tagByID restores the tag of a pinned image if this host has the image under
// another name. A pinned tag ends in the first digits of the image ID.
func (e *Engine) tagByID(ctx context.Context, name string) (found bool, err error) {
	id := strings.TrimPrefix(pinned.FindString(name), "-")
	if id == "" {
		return false, nil
	}
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	i, err := e.api().ImageInspect(short, id)
	// The engine also matches names, so check that the digits matched the ID.
	if cerrdefs.IsNotFound(err) || (err == nil && !strings.HasPrefix(i.ID, "sha256:"+id)) {
		return false, nil
	}
	if err == nil {
		err = e.api().ImageTag(short, i.ID, name)
	}
	if err != nil {
		return false, failure(ctx, err, "find image %s by its ID", name)
	}
	return true, nil
}

// nameAndDigest splits a pinned image reference, NAME:TAG@DIGEST. A reference
// with a digest but no tag is returned unsplit.
func nameAndDigest(ref string) (name, digest string) {
	name, digest, _ = strings.Cut(ref, "@")
	if strings.LastIndex(name, ":") <= strings.LastIndex(name, "/") {
		return ref, ""
	}
	return name, digest
}

// pinned matches the tag suffix that marks an immutable image name.
var pinned = regexp.MustCompile(`-[0-9a-f]{12}$`)

// Unique returns the image name with the first digits of id appended to the
// tag, replacing any earlier such suffix. The tag defaults to "latest".
func Unique(image, id string) string {
	name := image
	tag := "latest"
	if at := strings.LastIndex(image, ":"); at > strings.LastIndex(image, "/") {
		name = image[:at]
		tag = image[at+1:]
	}
	return name + ":" + pinned.ReplaceAllString(tag, "") + "-" + strings.TrimPrefix(id, "sha256:")[:12]
}

// Names resolves image names on this host.
type Names struct{ *Engine }

// Look implements deploy.Names. It also tags the image with its pinned name.
func (n Names) Look(ctx context.Context, name string) (found state.NamedImage, ok bool, err error) {
	short, cancel := n.withTimeout(ctx)
	defer cancel()
	i, err := n.api().ImageInspect(short, name)
	if cerrdefs.IsNotFound(err) {
		return found, false, nil
	}
	if err != nil {
		return found, false, failure(ctx, err, "look for image %s", name)
	}
	found.Pin.Image = Unique(name, i.ID)
	if err := n.api().ImageTag(short, i.ID, found.Pin.Image); err != nil {
		return found, false, failure(ctx, err, "tag image %s", found.Pin.Image)
	}
	repository := found.Pin.Image[:strings.LastIndex(found.Pin.Image, ":")]
	if found.Pin.Digest, err = registryDigest(short, n.Engine, i, repository); err != nil {
		return found, false, failure(ctx, err, "find the origin of image %s", name)
	}
	// An image without a valid creation time is never newer than another.
	found.Created, _ = time.Parse(time.RFC3339Nano, i.Created)
	return found, true, nil
}

// ImageID returns the ID of an image, or "" if this host lacks the image.
func (n Names) ImageID(ctx context.Context, name string) (string, error) {
	i, err := n.inspectIfPresent(ctx, name)
	return i.ID, err
}

// Tag gives an image another name.
func (n Names) Tag(ctx context.Context, image, name string) error {
	short, cancel := n.withTimeout(ctx)
	defer cancel()
	if err := n.api().ImageTag(short, image, name); err != nil {
		return failure(ctx, err, "tag image %s", name)
	}
	return nil
}

// Tags returns the names of this host's images.
func (n Names) Tags(ctx context.Context) (tags []string, err error) {
	short, cancel := n.withTimeout(ctx)
	defer cancel()
	all, err := n.api().ImageList(short, image.ListOptions{})
	if err != nil {
		return nil, failure(ctx, err, "list images")
	}
	for _, i := range all {
		tags = append(tags, i.RepoTags...)
	}
	return tags, nil
}

// Digest returns the digest that a tag has in its registry. It pulls nothing, so no local tag moves.
func (n Names) Digest(ctx context.Context, name string) (string, error) {
	auth, err := credentials(name)
	if err != nil {
		return "", err
	}
	short, cancel := n.withTimeout(ctx)
	defer cancel()
	found, err := n.api().DistributionInspect(short, name, auth)
	if err != nil {
		return "", failure(ctx, err, "look up %s in its registry", name)
	}
	return found.Descriptor.Digest.String(), nil
}

// Environment returns the variables that an image defines, or nil if this host lacks the image.
func (n Names) Environment(ctx context.Context, name string) ([]string, error) {
	i, err := n.inspectIfPresent(ctx, name)
	if err != nil || i.Config == nil {
		return nil, err
	}
	return i.Config.Env, nil
}

// Volumes returns the sorted paths that an image declares as volumes, or nil if this host lacks
// the image.
func (n Names) Volumes(ctx context.Context, name string) ([]string, error) {
	i, err := n.inspectIfPresent(ctx, name)
	if err != nil || i.Config == nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(i.Config.Volumes)), nil
}

// inspectIfPresent describes an image. The result is empty if this host lacks the image.
func (n Names) inspectIfPresent(ctx context.Context, name string) (image.InspectResponse, error) {
	short, cancel := n.withTimeout(ctx)
	defer cancel()
	i, err := n.api().ImageInspect(short, name)
	if err != nil && !cerrdefs.IsNotFound(err) {
		return i, failure(ctx, err, "inspect image %s", name)
	}
	return i, nil
}

// ErrImageUsed means that a container uses the image or that the image has
// another tag.
var ErrImageUsed = errors.New("the image is in use")

// RemoveImage removes an image from this host. It succeeds if the image does
// not exist, and returns ErrImageUsed if the image is in use.
func (e *Engine) RemoveImage(ctx context.Context, ref string) error {
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	_, err := e.api().ImageRemove(short, ref, image.RemoveOptions{PruneChildren: true})
	switch {
	case err == nil, cerrdefs.IsNotFound(err):
		return nil
	case cerrdefs.IsConflict(err):
		return fmt.Errorf("%w: %w", ErrImageUsed, err)
	}
	return failure(ctx, err, "remove image %s", ref)
}

// Save writes an image in the format that Load reads. It returns
// agent.ErrNoImage if the image is not on this host.
func (e *Engine) Save(ctx context.Context, ref string, to io.Writer) (err error) {
	ref, _ = nameAndDigest(ref)
	has, err := HasPinned(e)(ctx, ref)
	if err != nil {
		return err
	}
	if !has {
		return fmt.Errorf("%w: %s", agent.ErrNoImage, ref)
	}
	from, err := e.api().ImageSave(ctx, []string{ref})
	if err != nil {
		return failure(ctx, err, "save image %s", ref)
	}
	defer func() { err = errors.Join(err, from.Close()) }()
	if _, err := io.Copy(to, from); err != nil {
		return failure(ctx, err, "save image %s", ref)
	}
	return nil
}
