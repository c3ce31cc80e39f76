package pitr

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/state"
)

// seed writes the tar archive from which a scratch container starts. Its names are relative
// to the mount that has the data directory.
type seed struct {
	out    *tar.Writer
	source state.ChainSource
	// history has the timelines that the replay enters.
	history state.Chain
	// owner is the first entry of the base backup, whose owner the added files get.
	owner *tar.Header
	// at is the position of the next byte of WAL.
	at state.LSN
}

const autoConf = "postgresql.auto.conf"

// recoverySettings make the server replay all WAL in pg_wal. Without hot_standby, a server with
// smaller limits than the original can replay too. A background worker that waited for the
// original's standby would block the shutdown.
const recoverySettings = `
restore_command = 'exit 1'
hot_standby = off
synchronous_standby_names = ''
`

// writeSeed writes a base backup, the WAL and the settings for its replay as one archive.
func (r *Replay) writeSeed(ctx context.Context, to io.Writer, s state.Service, base io.Reader, job replayJob) error {
	w := &seed{out: tar.NewWriter(to), source: r.chain.Source, history: r.chain}
	w.history.Timelines = slices.DeleteFunc(slices.Clone(r.chain.Timelines), func(t state.Timeline) bool { return t.Start >= job.stop })
	settings, err := w.copyBase(base, s.Container.Mounts)
	if err != nil {
		return fmt.Errorf("unpack the base backup: %w", err)
	}
	timeline := "current"
	if last := w.history.LastTimeline(); last.ID != 0 {
		name, text := historyFile(w.history)
		if err := errors.Join(w.put("pg_wal/"+name, text), w.put("pg_wal/archive_status/"+name+".done", "")); err != nil {
			return err
		}
		timeline = fmt.Sprint(last.ID)
	}
	if settings += recoverySettings + "recovery_target_timeline = '" + timeline + "'\n"; r.copies() {
		settings += copySettings
	}
	if err := errors.Join(w.put(autoConf, settings), w.put("recovery.signal", "")); err != nil {
		return err
	}
	// The first piece may start in an earlier segment than the first that is complete.
	w.at = w.source.SegmentStart(job.pieces[0].from + state.LSN(w.source.SegmentSize) - 1)
	r.Progress.Enter("fetch WAL")
	pieces := slices.DeleteFunc(slices.Clone(job.pieces), func(p piece) bool { return p.from >= job.stop })
	err = r.readPieces(ctx, pieces, func(p piece, data []byte) error {
		r.Progress.Dumped.Add(int64(len(data)))
		end := min(p.to, job.stop)
		return w.writeWAL(data[min(w.at, end)-p.from : end-p.from])
	})
	zeros := make([]byte, pageSize)
	for err == nil && w.at != w.source.SegmentStart(w.at) {
		err = w.writeWAL(zeros[w.at%pageSize:])
	}
	if err != nil {
		return err
	}
	return w.out.Close()
}

// nameOf returns the name in the archive of a file in the data directory.
func (w *seed) nameOf(file string) string {
	return path.Join(".", strings.TrimPrefix(w.source.DataDir, w.source.Mount), file)
}

func (w *seed) header(kind byte, name string, mode, size int64) error {
	return w.out.WriteHeader(&tar.Header{Typeflag: kind, Name: name, Mode: mode, Size: size, Uid: w.owner.Uid, Gid: w.owner.Gid, ModTime: w.owner.ModTime})
}

func (w *seed) put(file, text string) error {
	if err := w.header(tar.TypeReg, w.nameOf(file), 0o600, int64(len(text))); err != nil {
		return err
	}
	_, err := io.WriteString(w.out, text)
	return err
}

// copyBase copies the files of a base backup, except for those that mounts provide. It
// returns the text of postgresql.auto.conf instead of copying that file.
func (w *seed) copyBase(base io.Reader, mounts []state.Mount) (settings string, err error) {
	for in := tar.NewReader(base); ; {
		h, err := in.Next()
		if errors.Is(err, io.EOF) && w.owner != nil {
			return settings, nil
		}
		if err == nil && w.owner == nil {
			w.owner = h
			err = w.makeDataDir()
		}
		if err != nil {
			return "", err
		}
		file := path.Clean(h.Name)
		mounted := slices.ContainsFunc(mounts, func(m state.Mount) bool {
			return len(path.Clean(m.Target)) > len(w.source.Mount) && postgres.Within(path.Join(w.source.DataDir, file), m.Target)
		})
		switch {
		case !filepath.IsLocal(file) || (h.Typeflag != tar.TypeReg && h.Typeflag != tar.TypeDir):
			return "", fmt.Errorf("%q is not a file or directory of the data directory", h.Name)
		case mounted || file == "standby.signal" || file == "recovery.signal":
		case file == autoConf:
			var text []byte
			text, err = io.ReadAll(io.LimitReader(in, 1<<20))
			settings = string(text)
		default:
			if err = w.header(h.Typeflag, w.nameOf(file), h.Mode&0o777, h.Size); err == nil {
				_, err = io.Copy(w.out, in)
			}
		}
		if err != nil {
			return "", err
		}
	}
}

// makeDataDir adds the directories from below the mount point to the data directory.
func (w *seed) makeDataDir() (err error) {
	dir := ""
	for part := range strings.SplitSeq(w.nameOf(""), "/") {
		if dir = path.Join(dir, part); err == nil && dir != "." {
			err = w.header(tar.TypeDir, dir, 0o700, 0)
		}
	}
	return err
}

// writeWAL appends to the segment files.
func (w *seed) writeWAL(data []byte) error {
	for len(data) > 0 {
		offset := int64(w.at - w.source.SegmentStart(w.at))
		if offset == 0 {
			// PostgreSQL reads a segment with a promotion from the file of the new timeline.
			name := segmentName(w.source, w.history.TimelineAt(w.at+state.LSN(w.source.SegmentSize)-1), w.at)
			// The marker keeps the user's own archive_command from archiving the segment again.
			if err := w.put("pg_wal/archive_status/"+name+".done", ""); err != nil {
				return err
			}
			if err := w.header(tar.TypeReg, w.nameOf("pg_wal/"+name), 0o600, w.source.SegmentSize); err != nil {
				return err
			}
		}
		n, err := w.out.Write(data[:min(int64(len(data)), w.source.SegmentSize-offset)])
		if err != nil {
			return err
		}
		data = data[n:]
		w.at = w.at + state.LSN(n)
	}
	return nil
}

// pieceError means that no target has a piece intact.
type pieceError struct {
	span
	error
}

// substitute reads the WAL of a damaged piece from other pieces. Each target has its own uploader,
// so targets divide the same WAL differently.
func (r *Replay) substitute(ctx context.Context, damage pieceError) (wal []byte, err error) {
	at := damage.from
	for _, p := range r.listed {
		if at == damage.to || p.from > at {
			break
		}
		if p.to <= at || p.span == damage.span {
			continue
		}
		data, damaged, err := p.read(ctx, chainDir(r.place, r.chain.ID), r.chain.Signer, r.keys)
		if damaged {
			continue
		}
		if err != nil {
			return nil, err
		}
		end := min(p.to, damage.to)
		wal = append(wal, data[at-p.from:end-p.from]...)
		at = end
	}
	if at < damage.to {
		return nil, damage
	}
	r.notes = append(r.notes, "other files replaced damaged WAL: "+summary(damage.error))
	return wal, nil
}

// prefetch is the number of pieces that are downloaded concurrently. Most are small, so
// latency limits a replay more than bandwidth does.
const prefetch = 6

// readPieces calls use with the WAL of each piece, in order.
func (r *Replay) readPieces(ctx context.Context, pieces []piece, use func(piece, []byte) error) error {
	type result struct {
		data []byte
		err  error
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make([]chan result, len(pieces))
	for k, next := 0, 0; k < len(pieces); k++ {
		for ; next < min(k+prefetch, len(pieces)); next++ {
			p := pieces[next]
			done := make(chan result, 1)
			results[next] = done
			wg.Go(func() {
				data, damaged, err := p.read(ctx, chainDir(r.place, r.chain.ID), r.chain.Signer, r.keys)
				if damaged {
					err = pieceError{p.span, err}
				}
				done <- result{data, err}
			})
		}
		got := <-results[k]
		if damage, ok := errors.AsType[pieceError](got.err); ok {
			got.data, got.err = r.substitute(ctx, damage)
		}
		if got.err == nil {
			got.err = use(pieces[k], got.data)
		}
		if got.err != nil {
			return got.err
		}
	}
	return nil
}
