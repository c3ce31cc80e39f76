package docker

import (
	"archive/tar"
	"context"
	"errors"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/decide/imagefiles"
)

// maxLinkDepth is the number of links to directories that one path may pass through.
const maxLinkDepth = 8

// imageTree writes an archive of a directory in which Docker has followed the symbolic links. Docker keeps them
// within the container's file system.
type imageTree struct {
	engine    *Engine
	container string
	out       *tar.Writer
}

// addDirectory adds the content of dir under a name. followed lists the targets of the links that lead there.
func (t imageTree) addDirectory(ctx context.Context, dir, name string, followed []string) error {
	var links []string
	err := t.engine.readDirectory(ctx, t.container, dir, func(from io.Reader) error {
		for archive := tar.NewReader(from); ; {
			h, err := archive.Next()
			switch {
			case err == io.EOF:
				return nil
			case err != nil:
				return err
			case h.Typeflag == tar.TypeSymlink:
				links = append(links, path.Clean(h.Name))
				continue
			case h.Typeflag == tar.TypeLink:
				h.Linkname = path.Join(name, h.Linkname)
			}
			if err := t.add(h, path.Join(name, h.Name), archive); err != nil {
				return err
			}
		}
	})
	if err != nil {
		return err
	}
	// Docker locks the container while it sends an archive, so the links wait until here.
	for _, link := range slices.DeleteFunc(links, imagefiles.IsHidden) {
		if err := t.addLink(ctx, path.Join(dir, link), path.Join(name, link), followed); err != nil {
			return err
		}
	}
	return nil
}

func (t imageTree) add(h *tar.Header, name string, content io.Reader) error {
	if err := t.out.WriteHeader(&tar.Header{Typeflag: h.Typeflag, Name: name, Linkname: h.Linkname, Size: h.Size}); err != nil {
		return err
	}
	_, err := io.Copy(t.out, content)
	return err
}

// addLink adds the symbolic link at an absolute path, and then its target's content.
func (t imageTree) addLink(ctx context.Context, link, name string, followed []string) error {
	api := t.engine.api()
	stat, err := api.ContainerStatPath(ctx, t.container, link)
	if err != nil {
		return failure(ctx, err, "follow the link %s in the image", link)
	}
	target := stat.LinkTarget
	h := &tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: target}
	if stat, err = api.ContainerStatPath(ctx, t.container, target); err != nil {
		if err := t.engine.whyUnreadable(ctx, t.container, target, err); !errors.Is(err, imagefiles.ErrNoDirectory) {
			return err
		}
		h.PAXRecords = map[string]string{imagefiles.DanglingRecord: "1"}
		return t.out.WriteHeader(h)
	}
	if err := t.out.WriteHeader(h); err != nil {
		return err
	}
	if stat.Mode.IsRegular() {
		return t.addFile(ctx, target, name)
	}
	parent, err := api.ContainerStatPath(ctx, t.container, path.Dir(link))
	if err != nil {
		return failure(ctx, err, "follow the link %s in the image", link)
	}
	contains := func(p string) bool { return strings.HasPrefix(p+"/", strings.TrimSuffix(target, "/")+"/") }
	isLoop := contains(link) || contains(parent.LinkTarget) || slices.ContainsFunc(followed, contains) || len(followed) >= maxLinkDepth
	if !stat.Mode.IsDir() || isLoop {
		return nil
	}
	return t.addDirectory(ctx, target, name, append(slices.Clone(followed), target))
}

func (t imageTree) addFile(ctx context.Context, file, name string) (err error) {
	from, _, err := t.engine.api().CopyFromContainer(ctx, t.container, file)
	if err != nil {
		return failure(ctx, err, "read %s from the image", file)
	}
	defer func() { err = errors.Join(err, from.Close()) }()
	archive := tar.NewReader(from)
	h, err := archive.Next()
	if err != nil {
		return failure(ctx, err, "read %s from the image", file)
	}
	return t.add(h, name, archive)
}
