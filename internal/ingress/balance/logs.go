package balance

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/lbconfig/logfile"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

// followEvery is the polling interval for a followed log. nginx writes about
// once a second.
const followEvery = 300 * time.Millisecond

// Logs writes one of this host's nginx logs to out, including the most recently
// rotated file. Only request lines in lbconfig's log format are included.
func (b *Nginx) Logs(ctx context.Context, q exchange.LogQuery, out io.Writer) error {
	c, _ := b.Cluster.Current()
	if name := c.Spec.Nginx.Container; name != "" {
		return fmt.Errorf(`nginx runs in the container %s: run "docker logs %s" to see its log`, name, name)
	}
	if by, ranked := strings.CutPrefix(q.Nginx, traffic.LogPrefix); ranked {
		return b.rank(ctx, q, by, out)
	}
	path := map[string]string{exchange.NginxAccess: b.AccessLog, exchange.NginxRequests: nginx.RequestLog(b.AccessLog), exchange.NginxErrors: b.ErrorLog}[q.Nginx]
	if path == "" {
		return nil
	}
	r := &logReader{Nginx: b, query: q, out: bufio.NewWriter(out), file: logfile.File{Path: path}}
	r.refreshFormat()
	err := r.run(ctx)
	return errors.Join(err, r.file.Close())
}

// logReader writes the lines of one log.
type logReader struct {
	*Nginx
	query exchange.LogQuery
	out   *bufio.Writer
	file  logfile.File
	form  logFormat
	// last is the time of the previous line, used for lines without a
	// timestamp.
	last time.Time
}

// refreshFormat refreshes the known instances and sites.
func (r *logReader) refreshFormat() {
	c, _ := r.Cluster.Current()
	r.form = formOf(c, r.Routes, r.query.Nginx == exchange.NginxErrors)
}

func (r *logReader) run(ctx context.Context) error {
	if err := r.writeExisting(ctx); err != nil {
		return err
	}
	if err := r.out.Flush(); err != nil || !r.query.Follow {
		return err
	}
	tick := time.NewTicker(followEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		r.refreshFormat()
		if err := r.read(ctx, &r.file); err != nil {
			return err
		}
		if err := r.out.Flush(); err != nil {
			return err
		}
	}
}

// writeExisting writes the existing lines.
func (r *logReader) writeExisting(ctx context.Context) (err error) {
	before := &logfile.File{Path: r.file.Path + ".1"}
	defer func() { err = errors.Join(err, before.Close()) }()
	if r.query.Tail > 0 {
		return r.tail(before)
	}
	for _, f := range []*logfile.File{before, &r.file} {
		if err := f.From(r.query.Since, func(line []byte) time.Time { return r.form.read(line).at }); err != nil {
			return err
		}
		if err := r.read(ctx, f); err != nil {
			return err
		}
	}
	return nil
}

// tail writes the last lines of the log, taking some from the rotated file if
// the log has too few.
func (r *logReader) tail(before *logfile.File) error {
	keep := func(line []byte) (accept, more bool) {
		l := r.form.read(line)
		return r.wants(l), l.at.IsZero() || !l.at.Add(time.Minute).Before(r.query.Since)
	}
	lines, err := r.file.Last(r.query.Tail, keep)
	if err != nil {
		return err
	}
	if left := r.query.Tail - len(lines); left > 0 {
		old, err := before.Last(left, keep)
		if err != nil {
			return err
		}
		lines = append(old, lines...)
	}
	for _, line := range lines {
		if err := r.write(r.form.read([]byte(line))); err != nil {
			return err
		}
	}
	return nil
}

// read writes the lines appended to f since the last read.
func (r *logReader) read(ctx context.Context, f *logfile.File) error {
	_, err := f.Read(func(text []byte) error {
		if l := r.form.read(text); r.wants(l) {
			return r.write(l)
		}
		return ctx.Err()
	})
	return err
}

func (r *logReader) wants(l line) bool {
	ofService := r.query.Service == "" || l.service == r.query.Service
	inPeriod := l.at.IsZero() || !l.at.Before(r.query.Since)
	return l.text != "" && ofService && inPeriod
}

func (r *logReader) write(l line) error {
	if l.at.IsZero() {
		l.at = r.last
	}
	r.last = l.at
	if r.query.Timestamps {
		l.text = l.at.UTC().Format(time.RFC3339Nano) + " " + l.text
	}
	_, err := r.out.WriteString(l.text + "\n")
	return err
}
