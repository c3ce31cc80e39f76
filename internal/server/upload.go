package server

import (
	"context"
	"errors"
	"io"
	"net/http"
	"regexp"
	"runtime"
	"time"

	"github.com/supervisord/supervisord/internal/base/imagestream"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/supervisor/api"
)

// UploadBackend receives images from clients.
type UploadBackend interface {
	// KnownLayers reports whether this host has an image and, if it does not, how many
	// of the image's lowest layers it has.
	KnownLayers(ctx context.Context, image string, layers []string) (present bool, known int, err error)
	// ReceiveImage imports the body of POST /v1/images, unless this host has the image.
	ReceiveImage(ctx context.Context, image string, from io.Reader) error
}

// uploadName matches the names that an upload may have. Their tags end in the start of
// an image ID, so that an upload cannot take a name such as postgres:16.
var uploadName = regexp.MustCompile(`^[A-Za-z0-9][\w./:-]{0,255}:\w[\w.-]{0,114}-[0-9a-f]{12}$`)

// uploadStallTimeout is how long a client may send nothing during an upload.
const uploadStallTimeout = 2 * time.Minute

func (s *server) uploadRoutes() []route {
	return []route{
		{pattern: "POST /v1/images/check", needs: needsRehearse, scope: scopeNew, projectToken: needsDeploy,
			summary: "Find out which layers of an image this host has",
			request: api.ImageQuery{}, response: api.ImageCheck{}, unaudited: true, answer: s.checkImage},
		{pattern: "POST /v1/images", needs: needsRehearse, scope: scopeNew, projectToken: needsDeploy,
			summary:  "Upload an image as a gzipped tar of config.json and layer-N.tar",
			query:    []param{{"name", paramString, "The image's name, with a tag that ends in a dash and 12 digits of its ID"}},
			consumes: exchange.MediaBinary, response: api.ImageUploaded{}, serve: s.uploadImage},
	}
}

// acceptsUpload returns an error if an image cannot be uploaded under a name.
func (s *server) acceptsUpload(r *http.Request, name string) error {
	if !uploadName.MatchString(name) {
		return invalid("image %q: expected NAME:TAG-ID, where ID is the first 12 digits of the image's ID", name)
	}
	if err := callerOf(r).mayUpload(s.current(r), name); err != nil {
		return err
	}
	if s.backend.UploadBackend == nil {
		return &api.Error{Status: http.StatusNotFound, Message: "this server does not accept images"}
	}
	return nil
}

func (s *server) checkImage(r *http.Request) (any, error) {
	var body api.ImageQuery
	if err := readBodyOf(r, 64<<10, &body); err != nil {
		return nil, err
	}
	check := api.ImageCheck{Platform: runtime.GOOS + "/" + runtime.GOARCH}
	if body.Image == "" {
		return check, nil
	}
	err := s.acceptsUpload(r, body.Image)
	if err != nil {
		return nil, err
	}
	if check.Present, check.KnownLayers, err = s.backend.KnownLayers(r.Context(), body.Image, body.Layers); err != nil {
		return nil, &api.Error{Status: http.StatusConflict, Message: err.Error()}
	}
	return check, nil
}

func (s *server) uploadImage(w http.ResponseWriter, r *http.Request) {
	name := r.URL.Query().Get("name")
	callerOf(r).note("image", name)
	if err := s.acceptsUpload(r, name); err != nil {
		s.fail(w, r, err)
		return
	}
	ctx, cancel := untilStopped(r.Context(), s.Stopping)
	defer cancel()
	body := &uploadBody{from: r.Body, deadlines: http.NewResponseController(w)}
	err := s.backend.ReceiveImage(ctx, name, body)
	if err == nil {
		// A client that is still sending may not read the response.
		_, err = io.Copy(io.Discard, body)
	}
	switch {
	case errors.Is(err, imagestream.ErrInvalid):
		s.fail(w, r, invalid("%v", err))
	case err != nil:
		s.fail(w, r, &api.Error{Status: http.StatusConflict, Message: err.Error(), Hint: "nothing was deployed; it is safe to repeat the command"})
	default:
		s.Log.InfoContext(ctx, "received an image", "image", name, "bytes", body.size)
		s.write(w, r, http.StatusOK, api.ImageUploaded{Image: name, Host: s.backend.Local().Host})
	}
}

// uploadBody replaces the server's deadline for an entire request with one for each read.
type uploadBody struct {
	from      io.Reader
	deadlines *http.ResponseController
	size      int64
	err       error
}

func (b *uploadBody) Read(p []byte) (n int, err error) {
	// A deadline that is set after the end of the body would cancel the request.
	if b.err == nil {
		b.err = ifSupported(b.deadlines.SetReadDeadline(time.Now().Add(uploadStallTimeout)))
	}
	if b.err == nil {
		n, b.err = b.from.Read(p)
		b.size += int64(n)
	}
	return n, b.err
}
