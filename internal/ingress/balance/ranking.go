package balance

import (
	"bufio"
	"context"
	"errors"
	"io"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
	"github.com/supervisord/supervisord/lbconfig/logfile"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

const (
	// maxRankedBytes limits what a ranking reads from the end of each log. The host may be overloaded.
	maxRankedBytes = 16 << 20
	// maxDisorder is how far lines may be out of order, because each of nginx's workers has a buffer.
	maxDisorder = 5 * time.Second
)

// rank writes the tally of a service's requests since q.Since.
func (b *Nginx) rank(ctx context.Context, q exchange.LogQuery, by string, out io.Writer) error {
	if b.AccessLog == "" {
		return errors.New("nginx has no access log")
	}
	c, _ := b.Cluster.Current()
	r := ranker{form: formOf(c, nil, false), query: q, by: by}
	for _, path := range []string{b.AccessLog, nginx.RequestLog(b.AccessLog)} {
		if err := r.scan(ctx, path); err != nil {
			return err
		}
	}
	buffered := bufio.NewWriter(out)
	return errors.Join(r.tally.Encode(buffered), buffered.Flush())
}

type ranker struct {
	form  logFormat
	query exchange.LogQuery
	by    string
	tally traffic.Ranking
}

// scan reads a log backward, and continues in its most recently rotated file.
func (r *ranker) scan(ctx context.Context, path string) error {
	left := maxRankedBytes
	var anyRequest bool
	visit := func(line []byte) (accept, more bool) {
		e, ok := accesslog.Read(line)
		if ok && e.Time.Add(maxDisorder).Before(r.query.Since) {
			return false, false
		}
		if left -= len(line); left < 0 {
			// A log in another format has nothing to miss.
			r.tally.Truncated = r.tally.Truncated || anyRequest
			return false, false
		}
		anyRequest = anyRequest || ok
		if ok && !e.Time.Before(r.query.Since) && r.form.serviceAt(e.Client, e.Host, e.URI, e.Time) == r.query.Service {
			r.tally.Count(r.by, e, line)
		}
		return false, ctx.Err() == nil
	}
	for _, name := range []string{path, path + ".1"} {
		file := logfile.File{Path: name}
		_, err := file.Last(1, visit)
		if err := errors.Join(err, file.Close(), ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}
