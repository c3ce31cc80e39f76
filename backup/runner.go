package backup

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"maps"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"
)

// Dumper writes a consistent dump of one database.
type Dumper interface {
	// Extension returns the file extension of the dump format, such as ".rdb".
	Extension() string
	// Dump writes the dump and returns a description of its content. It
	// succeeds only if the tool exited successfully and its output ended with
	// the format's end marker. Canceling the context stops the tool.
	Dump(ctx context.Context, to io.Writer) (Content, error)
}

// Job is one backup to be taken.
type Job struct {
	Place
	// ID is unique among the backups of the place.
	ID string
	// Recipients are age public keys. If there are none, the archive is not
	// encrypted.
	Recipients []string
	// Targets all receive the archive concurrently.
	Targets []Target
	Dumper  Dumper
	// Labels are added to the manifest's Content.Settings.
	Labels map[string]string
	// Signer signs the manifest. The zero value disables signing.
	Signer Signer
	// LowPriority limits compression to one core.
	LowPriority bool
	// Hold leaves the notes of a complete backup in place until Release, so
	// that Sweep finds the backup if the caller exits before recording it.
	Hold bool
	// Stall is how long a target may make no progress before it is abandoned. The
	// default is 5 minutes. The Dumper may produce no output for 6 times as long.
	Stall time.Duration
	Now   func() time.Time
	// Progress is updated while the job runs. It may be nil.
	Progress *Progress
}

// Progress counts the bytes processed. It is safe for concurrent use.
type Progress struct {
	// Dumped counts bytes of the dump, and Stored bytes of the archive.
	Dumped, Stored atomic.Int64
	phase          atomic.Value
}

// Phase returns the current phase: "dump", "read back", "restore" or "check".
func (p *Progress) Phase() string {
	phase, _ := p.phase.Load().(string)
	return phase
}

// Enter starts a phase.
func (p *Progress) Enter(phase string) { p.phase.Store(phase) }

// Copy is the result of a backup in one target.
type Copy struct {
	Target string
	// Err is nil if the target has the backup.
	Err error
}

// ErrNoTarget indicates that no target has the backup.
var ErrNoTarget = errors.New("the backup could not be written to any target")

const (
	defaultStall = 5 * time.Minute
	// partSize is the size of each write to a target, and queued the number of
	// parts that may wait for a target.
	partSize = 256 << 10
	queued   = 8
	// window is the compression window. A larger one costs memory and gains
	// almost nothing at this level.
	window = 1 << 20
	// cleanupTimeout is the timeout for cleanup, which runs even if the job's context
	// is canceled.
	cleanupTimeout = time.Minute
)

// Run takes the backup. It succeeds if at least one target has it, and the
// copies report the result for each target. After an error, nothing that looks
// like a backup remains, and Sweep finds any files that could not be removed.
func (j Job) Run(ctx context.Context) (Manifest, []Copy, error) {
	m := Manifest{
		Format: Format, ID: j.ID, Cluster: j.Cluster, Service: j.Service, Began: j.Now().UTC().Round(0),
		Recipients: j.Recipients, signer: j.Signer.key,
	}
	if err := j.validate(); err != nil {
		return m, nil, fmt.Errorf("back up %s: %w", j.Service, err)
	}
	if j.Progress == nil {
		j.Progress = &Progress{}
	}
	keys, err := Recipients(j.Recipients)
	if err != nil {
		return m, nil, fmt.Errorf("back up %s: %w", j.Service, err)
	}
	m.File = j.ID + j.Dumper.Extension() + ".zst"
	if len(keys) > 0 {
		m.File += ".age"
	}
	ends := j.begin(ctx, m)
	err = j.stream(ctx, &m, keys, ends)
	m.Ended = j.Now().UTC().Round(0)
	if err == nil {
		j.Progress.Enter("read back")
		j.finish(ctx, m, ends)
	}
	copies := make([]Copy, len(ends))
	all := make([]error, 0, len(ends))
	good := 0
	for i, e := range ends {
		if err != nil {
			e.fail(err)
		}
		why := e.failed()
		copies[i] = Copy{Target: e.target.String(), Err: why}
		if why == nil {
			good++
			continue
		}
		all = append(all, fmt.Errorf("%s: %w", e.target, why))
	}
	j.clean(ctx, m, ends)
	switch {
	case err != nil:
		return m, copies, fmt.Errorf("back up %s: %w", j.Service, err)
	case good == 0:
		return m, copies, fmt.Errorf("back up %s: %w: %w", j.Service, ErrNoTarget, errors.Join(all...))
	}
	return m, copies, nil
}

func (j Job) validate() error {
	switch {
	case !idPattern.MatchString(j.ID):
		return fmt.Errorf("invalid backup ID %q", j.ID)
	case len(j.Targets) == 0:
		return errors.New("no target is configured")
	}
	return j.Place.validate()
}

// Recipients parses age public keys.
func Recipients(keys []string) ([]age.Recipient, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	for _, k := range keys {
		if strings.HasPrefix(strings.ToUpper(k), "AGE-SECRET-KEY-") {
			// Do not echo the secret key.
			return nil, errors.New("encrypt_to: got a private key, expected a public key (age1…)")
		}
	}
	//lint:ignore SA1019 The successor rejects X25519 keys, which existing compose files have.
	out, err := age.ParseRecipients(strings.NewReader(strings.Join(keys, "\n")))
	if err != nil {
		return nil, fmt.Errorf("encrypt_to: %w", err)
	}
	return out, nil
}

// begin writes the note and starts the upload in every target. A target that
// fails is skipped from then on.
func (j Job) begin(ctx context.Context, m Manifest) []*end {
	note, err := m.seal()
	ends := make([]*end, len(j.Targets))
	var wg sync.WaitGroup
	for i, t := range j.Targets {
		t = WithStallLimit(t, j.Stall)
		e := &end{target: t, place: j.Place}
		ends[i] = e
		wg.Go(func() {
			if err != nil {
				e.fail(err)
				return
			}
			if err := t.Put(ctx, j.note(m.ID), note); err != nil {
				e.fail(err)
				return
			}
			e.noted = true
			upload, err := t.Create(ctx, path.Join(j.dir(), m.File))
			if err != nil {
				e.fail(err)
				return
			}
			e.upload = upload
		})
	}
	wg.Wait()
	return ends
}

// stream runs the dump and streams it to all targets.
func (j Job) stream(ctx context.Context, m *Manifest, keys []age.Recipient, ends []*end) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	out := &fanOut{ends: ends, sum: sha256.New(), stored: &j.Progress.Stored, spare: make(chan *part, queued)}
	if err := out.alive(); err != nil {
		return err
	}
	j.Progress.Enter("dump")
	out.start(ctx, cancel)
	defer func() {
		if end := out.wait(); err == nil {
			err = end
		}
	}()
	buffered := bufio.NewWriterSize(writer(func(p []byte) (int, error) { return out.send(ctx, p) }), partSize)
	var to io.Writer = buffered
	var sealed io.WriteCloser = nopCloser{buffered}
	if len(keys) > 0 {
		if sealed, err = age.Encrypt(buffered, keys...); err != nil {
			return fmt.Errorf("encrypt: %w", err)
		}
		to = sealed
	}
	workers := 2
	if j.LowPriority {
		workers = 1
	}
	squeezed, err := zstd.NewWriter(to, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(workers),
		zstd.WithWindowSize(window), zstd.WithLowerEncoderMem(true))
	if err != nil {
		return fmt.Errorf("compress: %w", err)
	}
	counted := &counter{to: squeezed, n: &j.Progress.Dumped}
	m.Content, err = j.dump(ctx, counted)
	err = errors.Join(err, squeezed.Close())
	if err != nil {
		// If all targets have failed, the error of the dump is only a consequence.
		return cmp.Or(out.alive(), err)
	}
	if err := errors.Join(sealed.Close(), buffered.Flush()); err != nil {
		return err
	}
	if len(j.Labels) > 0 {
		settings := maps.Clone(j.Labels)
		maps.Copy(settings, m.Content.Settings)
		m.Content.Settings = settings
	}
	m.DumpSize, m.Size, m.SHA256 = counted.n.Load(), out.size, hex.EncodeToString(out.sum.Sum(nil))
	return nil
}

type nopCloser struct{ io.Writer }

func (nopCloser) Close() error { return nil }

// counter counts the bytes written through it.
type counter struct {
	to io.Writer
	n  *atomic.Int64
}

func (c *counter) Write(p []byte) (int, error) {
	n, err := c.to.Write(p)
	c.n.Add(int64(n))
	return n, err
}

// fanOut writes one stream to all working targets and computes its checksum.
type fanOut struct {
	ends   []*end
	sum    hash.Hash
	size   int64
	stored *atomic.Int64
	spare  chan *part
}

// writer adapts a function to io.Writer.
type writer func(p []byte) (int, error)

// Write implements io.Writer.
func (w writer) Write(p []byte) (int, error) { return w(p) }

// alive returns an error if all targets have failed.
func (f *fanOut) alive() error {
	var errs []error
	for _, e := range f.ends {
		err := e.failed()
		if err == nil {
			return nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", e.target, err))
	}
	return fmt.Errorf("%w: %w", ErrNoTarget, errors.Join(errs...))
}

func (f *fanOut) start(ctx context.Context, cancel context.CancelCauseFunc) {
	for _, e := range f.ends {
		if e.failed() != nil {
			continue
		}
		e.parts = make(chan *part, queued)
		e.done = make(chan struct{})
		go func() {
			defer close(e.done)
			e.drain(ctx)
			// The dump continues as long as any target works.
			if err := f.alive(); err != nil {
				cancel(err)
			}
		}()
	}
}

// send passes a copy of p to every target. It waits for the slowest target, but
// abandons one that has stalled.
func (f *fanOut) send(ctx context.Context, p []byte) (int, error) {
	if err := f.alive(); err != nil {
		return 0, err
	}
	one := takePart(f.spare, p)
	for _, e := range f.ends {
		one.hold()
		if !e.send(ctx, one) {
			one.release()
		}
	}
	one.release()
	if ctx.Err() != nil {
		return 0, context.Cause(ctx)
	}
	f.sum.Write(p)
	f.size += int64(len(p))
	f.stored.Add(int64(len(p)))
	return len(p), nil
}

// wait closes the stream and waits until every target has written it or failed.
func (f *fanOut) wait() error {
	for _, e := range f.ends {
		if e.parts != nil {
			close(e.parts)
			<-e.done
		}
	}
	return f.alive()
}

// end is the state of one target during a job.
type end struct {
	target Target
	place  Place
	upload Upload
	parts  chan *part
	noted  bool
	// done is closed when the last part has been written.
	done chan struct{}

	mu  sync.Mutex
	err error
}

func (e *end) fail(err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.err == nil {
		e.err = err
	}
}

func (e *end) failed() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.err
}

// send reports whether the target accepted p, in which case it will release p.
func (e *end) send(ctx context.Context, p *part) bool {
	if e.failed() != nil {
		return false
	}
	select {
	case e.parts <- p:
		return true
	case <-ctx.Done():
		return false
	}
}

// drain writes parts until the channel is closed. After an error it discards
// them.
func (e *end) drain(ctx context.Context) {
	for p := range e.parts {
		if e.failed() == nil {
			if err := e.upload.Append(ctx, p.data); err != nil {
				e.fail(err)
			}
		}
		p.release()
	}
}
